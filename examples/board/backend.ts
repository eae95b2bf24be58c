// The backend decides who is in the team. The two maps stand for your database.
import { readFileSync } from 'node:fs'
import type { IncomingMessage, RequestListener } from 'node:http'
import { json } from 'node:stream/consumers'
import type { User } from 'easypeers'
import { Issuer } from 'easypeers/server'

declare module 'easypeers' {
  interface User { name: string, role: 'admin' | 'editor' | 'viewer' }
}

const TOPIC = 'team board'
const team = new Map<string, User>([
  ['1', { id: '1', name: 'Anna', role: 'admin' }],
  ['2', { id: '2', name: 'Ben', role: 'editor' }],
  ['3', { id: '3', name: 'Chloe', role: 'viewer' }]
])
const sessions = new Map<string, string>()

export function backend (tracker: string): RequestListener {
  const issuer = new Issuer({ privateKey: readFileSync('data/private.pem'), tracker })
  const key = readFileSync('data/room-key', 'utf8')

  async function answer (request: IncomingMessage): Promise<[status: number, text: string]> {
    const { userId, address } = await json(request) as Record<string, string>
    if (request.url === '/login') {
      // This asks for no password. Put your own login here.
      const session = crypto.randomUUID()
      sessions.set(session, userId)
      return [200, session]
    }
    const session = request.headers.authorization ?? ''
    const id = sessions.get(session)
    if (id === undefined) return [401, 'Please log in again.']
    if (request.url === '/logout') {
      // This voids the user's passes. Tabs with other sessions get new ones.
      sessions.delete(session)
      await issuer.remove({ topic: TOPIC, userId: id })
      return [200, '']
    }
    const user = team.get(id)
    if (!user) return [403, 'You are not in this team.']
    if (request.url === '/pass') return [200, await issuer.pass({ topic: TOPIC, address, key, user, canWrite: user.role !== 'viewer' })]
    if (request.url !== '/remove' || user.role !== 'admin') return [403, 'You may not do that.']
    // The database changes first, because the removed user asks for a new pass at once.
    team.delete(userId)
    await issuer.remove({ topic: TOPIC, userId })
    return [200, '']
  }

  return async (request, response) => {
    const [status, text] = await answer(request).catch((error: Error) => [500, error.message] as const)
    response.writeHead(status, { 'content-type': 'text/plain', 'cache-control': 'no-store' }).end(text)
  }
}
