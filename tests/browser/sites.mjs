// Serves applications that a bundler has built into a folder.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { cp, readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import path from 'node:path'
import { promisify } from 'node:util'

const TYPES = { '.html': 'text/html', '.js': 'text/javascript', '.css': 'text/css', '.wasm': 'application/wasm' }

/** Returns `{ url, stop() }`. `before(request, response)` may delay a request, or answer it. */
export async function serveFolder (folder, before = () => {}) {
  const server = createServer(async (request, response) => {
    await before(request, response)
    if (response.headersSent) return
    const name = new URL(request.url, 'http://localhost').pathname.replace(/\/$/, '/index.html')
    readFile(path.join(folder, name)).then(
      body => response.writeHead(200, { 'content-type': TYPES[path.extname(name)] ?? 'application/json' }).end(body),
      () => response.writeHead(name === '/favicon.ico' ? 204 : 404).end())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${server.address().port}`,
    stop () {
      server.closeAllConnections()
      server.close()
    }
  }
}

/** Builds the folder examples/ with its own command, in a project of project.mjs. */
export async function serveExamples (folder) {
  const filter = source => !['node_modules', 'dist'].includes(path.basename(source))
  await cp(path.join(import.meta.dirname, '../../examples'), folder, { recursive: true, filter })
  await promisify(execFile)('npm', ['run', 'build'], { cwd: folder })
  return serveFolder(path.join(folder, 'dist'))
}
