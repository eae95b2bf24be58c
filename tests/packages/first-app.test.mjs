// docs/first-app.md, step by step, with Vite's development server.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { createServer } from 'vite'
import { Lab, until } from '../browser/harness.mjs'
import { snippet } from '../browser/manual.mjs'

test('the first application of the manual works', { timeout: 180_000 }, async t => {
  const lab = await new Lab().start({ args: ['--no-stun'] })
  let vite, referee
  t.after(async () => {
    referee?.kill('SIGKILL')
    await vite?.close()
    await lab.stop()
  })
  const root = await lab.nodeFolder()
  const files = { 'index.html': snippet('docs/first-app.md', '<!-- index.html', lab), 'referee.mjs': snippet('docs/first-app.md', '// referee.mjs', lab) }
  for (const name in files) await writeFile(path.join(root, name), files[name])
  // The tutorial installs the package without the native peer.
  await rm(path.join(root, 'node_modules/easypeers/easypeers.node'))
  vite = await createServer({ root, logLevel: 'warn', server: { host: '127.0.0.1', port: 0, watch: null } })
  await vite.listen()
  const open = async () => {
    const tab = await lab.openUrl(vite.resolvedUrls.local[0], {}, 'first application')
    tab.shows = pattern => until(`the page shows ${pattern}`, async () => pattern.test(await tab.page.innerText('body')))
    await tab.page.waitForFunction(() => document.querySelector('button').onclick)
    return tab
  }

  const one = await open()
  for (let tap = 0; tap < 3; tap++) await one.page.click('button')
  const two = await open()
  await two.shows(/^\w+ \w+: 3$/m)
  await two.page.click('button')
  await one.shows(/^\w+ \w+: 3\n\w+ \w+: 1$/m)
  await two.page.reload()
  await two.page.waitForFunction(() => document.querySelector('button').onclick)
  await two.page.click('button')
  await one.shows(/^\w+ \w+: 3\n\w+ \w+: 2$/m)

  referee = spawn(process.execPath, ['referee.mjs'], { cwd: root, stdio: ['ignore', 'pipe', 'inherit'] })
  for await (const text of referee.stdout.setEncoding('utf8').iterator({ destroyOnReturn: false })) if (text.includes('new record: 3')) break
  for (const { page } of [one, two]) await page.goto('about:blank')
  await (await open()).shows(/^\w+ \w+: 3$/m)
  referee.kill()
  await once(referee, 'exit')
  assert.deepEqual(lab.errors(), [])
})
