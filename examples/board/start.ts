// Starts a tracker, the backend and Vite for development. The keys and the documents are in data/.
import { execFileSync, spawn } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { Issuer } from 'easypeers/server'
import { createServer } from 'vite'
import { backend } from './backend'

const [program, ...args] = process.env.TRACKER ? [process.env.TRACKER] : ['cargo', 'run', '-p', 'tracker', '--']
mkdirSync('data', { recursive: true, mode: 0o700 })
if (!existsSync('data/private.pem')) execFileSync(program, [...args, 'keygen', 'data/private.pem', 'data/public.pem'], { stdio: 'inherit' })
if (!existsSync('data/room-key')) writeFileSync('data/room-key', await Issuer.newKey())

const flags = ['--listen', '127.0.0.1:0', '--no-stun', '--token-key', 'data/public.pem', '--store', 'data/documents.db']
const child = spawn(program, [...args, ...flags], { stdio: ['ignore', 'pipe', 'inherit'] }).on('exit', code => process.exit(code))
process.on('exit', () => child.kill())
const tracker = await new Promise<string>(resolve => createInterface(child.stdout).on('line', line => line.match(/ws:\S+/)?.forEach(resolve)))

const teacherCode = crypto.randomUUID().slice(0, 8)
const vite = await createServer({
  root: 'client',
  define: { 'import.meta.env.TRACKER_URL': JSON.stringify(tracker) },
  // By default Vite serves the whole project, which would include data/.
  server: { host: '127.0.0.1', port: Number(process.env.PORT ?? 5173), fs: { allow: ['.', '../node_modules'] } },
  plugins: [{ name: 'backend', configureServer: server => { server.middlewares.use('/api', backend(tracker, teacherCode)) } }]
})
await vite.listen()
console.log(`The teacher's code is ${teacherCode}`)
vite.printUrls()
