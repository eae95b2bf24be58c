// Checks the options that decide who can read something: a room's secrets, and a value's receivers.
//
// Leaving such an option out means everybody. So one that is named without a value, or that is
// misspelt, is an error, because ignoring it would reach more people than the program meant to.
import { shown } from './checks.js'
import { invalid } from './errors.js'
import { distance, unknown, warnOnce } from './warnings.js'

/** The options of a peer that keep strangers out, or hide its IP address from them. */
const PROTECTIONS = ['password', 'allow', 'identifier', 'relayOnly', 'transports']

/** @param {string} name an unknown option */
const suggestsProtection = name => /pass|pwd|secret|key|kye|^allow/i.test(name) ||
  PROTECTIONS.some(known => distance(name.toLowerCase(), known.toLowerCase()) <= known.length / 4)

/** @param {string} name @param {unknown} value @param {string} meaning what leaving the option out does */
const missing = (name, value, meaning) => invalid(`the option "${name}" is ${shown(value)}. Give it a value, or leave it out to ${meaning}.`)

/**
 * Throws if the options of a peer would leave its room more open than they say. Other unknown options only get a warning.
 * @param {Record<string, unknown>} options
 * @param {string[]} known
 * @param {boolean} hasPass
 */
export function checkProtection (options, known, hasPass) {
  // A room has only one kind of secret, so the other may be missing.
  const hasSecret = hasPass || options.password !== undefined || options.key !== undefined
  for (const name of [...hasSecret ? [] : ['password', 'key'], 'allow', 'identifier']) {
    if (name in options && options[name] === undefined) throw missing(name, undefined, 'admit anyone who knows the topic')
  }
  for (const name of Object.keys(options).filter(name => !known.includes(name))) {
    if (suggestsProtection(name)) throw invalid(unknown('option', name, known))
    warnOnce(unknown('option', name, known))
  }
}

/**
 * Returns the receivers that the options of `send` name, or `undefined` for everybody. Trystero, a similar library, has `target` in
 * place of `to`. Without a receiver, any unknown option may have been meant as one.
 * @param {{ to?: string | string[], target?: string | string[] }} options
 * @param {string[]} known
 */
export function receiversOf (options, known) {
  const to = options.to ?? options.target ?? undefined
  for (const name of /** @type {const} */ (['to', 'target'])) {
    if (to === undefined && name in options) throw missing(name, options[name], 'send to everybody')
  }
  for (const name of Object.keys(options).filter(name => !known.includes(name))) {
    if (to === undefined) throw invalid(unknown('option', name, known))
    warnOnce(unknown('option', name, known))
  }
  return to
}
