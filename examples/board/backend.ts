// The backend decides who may be in the room. Its variables stand for your database.
import { readFileSync } from 'node:fs'
import type { IncomingMessage, RequestListener } from 'node:http'
import { json } from 'node:stream/consumers'
import type { User } from 'easypeers'
import { Issuer } from 'easypeers/server'

declare module 'easypeers' { interface User { name: string, isTeacher: boolean } }

export function backend (tracker: string, teacherCode: string): RequestListener {
  const issuer = new Issuer({ privateKey: readFileSync('data/private.pem'), tracker })
  const [topic, key] = ['workshop', readFileSync('data/room-key', 'utf8')]
  const sessions = new Map<string, User>()
  /** While the room is locked, the ids of the users who were in it at that moment. */
  let admitted: string[] | null = null
  /** When each user last got a pass. With a new one, a user may not have reached the tracker yet. */
  const passedAt = new Map<string, number>()
  const arriving = () => [...passedAt].filter(([, time]) => Date.now() - time < 10_000).map(([id]) => id)

  async function answer (request: IncomingMessage): Promise<[status: number, text: string]> {
    const { name, code, address, userId } = await json(request) as Record<string, string>
    if (request.url === '/login') {
      if (code && code !== teacherCode) return [403, "That is not the teacher's code."]
      const session = crypto.randomUUID()
      sessions.set(session, { id: crypto.randomUUID(), name: String(name).slice(0, 30), isTeacher: !!code })
      return [200, session]
    }
    const user = sessions.get(request.headers.authorization ?? '')
    if (!user) return [401, 'You have been removed, or the server has restarted.']
    if (request.url === '/pass') {
      if (admitted && !admitted.includes(user.id) && !user.isTeacher) return [403, 'The room is locked.']
      passedAt.set(user.id, Date.now())
      return [200, await issuer.pass({ topic, address, key, user, canWrite: true })]
    }
    if (!user.isTeacher) return [403, 'Only the teacher may do that.']
    if (request.url === '/lock') admitted ??= [...await issuer.members({ topic }), ...arriving()]
    if (request.url === '/unlock') admitted = null
    if (request.url === '/kick') {
      // The session ends first, because the removed user asks for a new pass at once.
      for (const [session, { id }] of sessions) if (id === userId) sessions.delete(session)
      await issuer.remove({ topic, userId })
    }
    return [200, admitted ? 'locked' : 'open']
  }

  return async (request, response) => {
    const [status, text] = await answer(request).catch((error: Error) => [500, error.message] as const)
    response.writeHead(status, { 'content-type': 'text/plain', 'cache-control': 'no-store' }).end(text)
  }
}
