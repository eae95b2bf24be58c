// The backend of an application with accounts, for tests and benchmarks.
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import path from 'node:path'

const newPair = () => generateKeyPairSync('ed25519', { publicKeyEncoding: { type: 'spki', format: 'pem' }, privateKeyEncoding: { type: 'pkcs8', format: 'pem' } })

/** Makes two key pairs, as a backend has while it rotates its key. `args` give a tracker both public halves. */
export function makeKeys (folder) {
  const [pairs, file] = [[newPair(), newPair()], path.join(folder, 'public.pem')]
  const publicKeys = pairs.map(({ publicKey }) => publicKey)
  writeFileSync(file, publicKeys.join(''))
  return { issuers: pairs.map(({ privateKey }) => ({ privateKey, publicKeys })), args: ['--token-key', file] }
}

/** Serves passes for rooms with this edit key. A user is an editor unless `roles` says 'viewer' or 'none'. */
export async function servePasses (issuer, key) {
  const roles = {}
  const server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url, 'http://localhost')
    const id = decodeURIComponent(pathname.slice(1))
    response.setHeader('access-control-allow-origin', '*')
    if (roles[id] === 'none') return response.writeHead(403).end()
    response.end(await issuer.pass({ ...Object.fromEntries(searchParams), key, user: { id }, canWrite: roles[id] !== 'viewer' }))
  })
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  return {
    roles,
    /** The options with which a peer of the harness logs in as this user. */
    as: id => ({ passUrl: `http://127.0.0.1:${server.address().port}/${encodeURIComponent(id)}` }),
    remove (topic, userId, newRole = 'none') {
      roles[userId] = newRole
      return issuer.remove({ topic, userId })
    },
    stop () {
      server.closeAllConnections()
      server.close()
    }
  }
}
