// WebKitGTK's MiniBrowser on a virtual screen, driven over W3C WebDriver. Its pages have only `evaluate`, `goto` and `goBack`.
// Debian builds it without WebRTC, so its peers link through the tracker.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { until } from './harness.mjs'

async function freePort () {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address()
  await new Promise(resolve => server.close(resolve))
  return port
}

/** Waits until an element has this text. It also takes the pages of other browsers. */
export async function says (page, selector, pattern) {
  const text = () => page.evaluate(selector => document.querySelector(selector)?.textContent ?? '', selector)
  await until(`${selector} says ${pattern}`, async () => pattern.test(await text())).catch(async error => assert.fail(`${error.message}, but "${await text()}"`))
}

/** Starts it with one window: `{ version, open(url, isReady), stop() }`. */
export async function startWebKit () {
  const home = await mkdtemp(path.join(tmpdir(), 'webkit-'))
  const screen = spawn('Xvfb', ['-displayfd', '1', '-screen', '0', '1280x900x24', '-nolisten', 'tcp'], { stdio: ['ignore', 'pipe', 'ignore'] })
  const [display] = await once(screen.stdout, 'data')
  const port = await freePort()
  const env = { PATH: process.env.PATH, HOME: home, DISPLAY: `:${Number(display)}`, NO_AT_BRIDGE: '1', WEBKIT_DISABLE_COMPOSITING_MODE: '1' }
  // In a process group of its own, with the browser that it starts.
  const driver = spawn('WebKitWebDriver', [`--port=${port}`], { stdio: 'ignore', env, detached: true })
  async function stop () {
    process.kill(-driver.pid, 'SIGKILL')
    screen.kill()
    await rm(home, { recursive: true, force: true, maxRetries: 5 })
  }
  async function ask (route, body) {
    const response = await fetch(`http://127.0.0.1:${port}/${route}`, body && { method: 'POST', body: JSON.stringify(body) })
    const { value } = await response.json()
    assert.ok(response.ok, `${route}: ${value?.error}: ${value?.message}`)
    return value
  }

  try {
    await until('the driver listens', () => ask('status').catch(() => false))
    const { sessionId, capabilities } = await ask('session', { capabilities: { alwaysMatch: { timeouts: { script: 90_000 } } } })
    const session = `session/${sessionId}`
    await ask(`${session}/window/rect`, { width: 1280, height: 900 })
    const evaluate = (call, argument) => ask(`${session}/execute/sync`, { script: `return (${call})(...arguments)`, args: argument === undefined ? [] : [argument] })
    // A script that runs while its page is left never answers, so the driver has to navigate.
    const page = { evaluate, goto: url => ask(`${session}/url`, { url }), goBack: () => ask(`${session}/back`, {}) }
    async function open (url, isReady = () => globalThis.ready === true) {
      await page.goto(url)
      await until('the page is ready', () => evaluate(isReady))
      return { page }
    }
    return { version: capabilities.browserVersion, open, stop }
  } catch (error) {
    await stop()
    throw error
  }
}
