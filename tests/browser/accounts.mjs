// The backend of an application with accounts, for tests and benchmarks.
import { generateKeyPairSync } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import path from 'node:path'

const newPair = () => generateKeyPairSync('ed25519', { publicKeyEncoding: { type: 'spki', format: 'pem' }, privateKeyEncoding: { type: 'pkcs8', format: 'pem' } })

/** Makes two key pairs, as a backend has while it rotates its key. `args` give a tracker both public halves. */
export function makeKeys (folder) {
  const [pairs, file] = [[newPair(), newPair()], path.join(folder, 'public.pem')]
  const publicKeys = pairs.map(({ publicKey }) => publicKey)
  writeFileSync(file, publicKeys.join(''))
  return { issuers: pairs.map(({ privateKey }) => ({ privateKey, publicKeys })), args: ['--token-key', file] }
}
