// What the tracker of an in-memory test network knows about users: which user an access token
// belongs to, and whether a *removal* (the backend's signed revocation of a user) applies to it.
//
// This tracker has no public key, so it checks no signature. The peers do verify signatures.
// docs/passes.md describes the JWT claims.
import { Buffer } from 'node:buffer'

/** @typedef {{ id: string, canWrite: boolean, iat: number, infohashes: string[] }} User */
/** @typedef {{ jwt: string, sub: string, iat: number, infohash?: string }} Removal */

export const REMOVED = 'the user of this access token has been removed'

/** Returns the claims of a JWT, or an empty object, because a token in a test may be any text. @param {string} jwt */
export function claimsOf (jwt) {
  try {
    return JSON.parse(Buffer.from(jwt.split('.')[1], 'base64url').toString()) ?? {}
  } catch {
    return {}
  }
}

/** @param {URL} url @returns {User | undefined} */
export function userOf (url) {
  const { easypeers, iat, infohashes = [] } = claimsOf(url.searchParams.get('token') ?? '')
  return easypeers && { id: easypeers.user, canWrite: easypeers.write, iat, infohashes }
}

/** Whether a removal is for the room that a user is in. @param {Removal} removal @param {User} user */
export const concerns = ({ infohash }, user) => !infohash || user.infohashes.includes(infohash)

/**
 * Whether a removal revokes this user's token, which is so unless the token was issued later.
 * @param {Removal} removal @param {User} user
 */
export const voids = (removal, user) => concerns(removal, user) && removal.sub === user.id && user.iat <= removal.iat
