// An end of a line that needs a process in its namespace: end.mjs native|Firefox PACKAGE TRACKER. It runs the steps that its parent
// sends, one at a time.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import path from 'node:path'
import { stepsOf } from './steps.mjs'

const [name, folder, tracker] = process.argv.slice(2)
const TYPES = { '.mjs': 'text/javascript', '.wasm': 'application/wasm' }

const ends = {
  native () {
    const steps = stepsOf(createRequire(import.meta.url)(`${folder}/node.cjs`), tracker)
    return ([name, ...values]) => steps[name](...values)
  },

  async Firefox () {
    const site = createServer(({ url }, response) => {
      const type = TYPES[path.extname(url)]
      response.writeHead(200, { 'content-type': type ?? 'text/html' }).end(type && readFileSync(path.join(folder, path.basename(url))))
    })
    await once(site.listen(0, '127.0.0.1'), 'listening')
    const { startFirefox } = await import('../../browser/firefox.mjs')
    const firefox = await startFirefox({ 'network.proxy.no_proxies_on': `127.0.0.1, ${new URL(tracker).hostname}` })
    process.on('SIGTERM', () => firefox.stop().then(() => process.exit()))
    const { page } = await firefox.open(`http://127.0.0.1:${site.address().port}/`, () => true)
    await page.evaluate(`async () => { globalThis.steps = (${stepsOf})((await import('/easypeers.mjs')).default, '${tracker}') }`)
    return step => page.evaluate(([name, ...values]) => globalThis.steps[name](...values), step)
  }
}

const run = await ends[name]()
process.on('message', async step => process.send({ result: await run(step) }))
process.send({})
