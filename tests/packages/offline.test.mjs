// The application in examples/shopping, built with Vite, in Chromium and in WebKit.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { symlink, writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { connect, createServer } from 'node:net'
import path from 'node:path'
import { pipeline } from 'node:stream'
import { json, text } from 'node:stream/consumers'
import { test } from 'node:test'
import { build } from 'vite'
import { makeKeys } from '../browser/accounts.mjs'
import { Lab, until } from '../browser/harness.mjs'
import { example, withTracker } from '../browser/manual.mjs'
import { TRACKER_OUTAGE, failedDownload } from '../browser/page-errors.mjs'
import { project } from '../browser/project.mjs'
import { serveFolder } from '../browser/sites.mjs'
import { says, startWebKit } from '../browser/webkit.mjs'

/** A network between the browser and its servers that can be switched off. Unlike a browser's emulation, it also covers service workers. */
function createNetwork (t) {
  const sockets = new Set()
  let isOnline = true
  return {
    setOnline (value) {
      isOnline = value
      if (!isOnline) for (const socket of sockets) socket.destroy()
    },
    /** Returns the URL under which the browser reaches this server. */
    async route (url) {
      const { port, protocol } = new URL(url)
      const server = createServer(socket => {
        sockets.add(socket)
        if (isOnline) pipeline(socket, connect(port, '127.0.0.1'), socket, () => {})
        else socket.destroy()
      })
      await once(server.listen(0, '127.0.0.1'), 'listening')
      t.after(() => server.close())
      return `${protocol}//127.0.0.1:${server.address().port}`
    }
  }
}

/** Builds the program, and starts its tracker and a backend that has one session. */
async function deploy (t, lab, network) {
  const root = await project(lab)
  const { args, issuers } = makeKeys(root)
  await lab.start({ args: [...args, '--no-stun', '--store', path.join(root, 'documents.db')] })
  const tracker = { ws: await network.route(lab.ws) }
  for (const name of ['index.html', 'shopping.jsx', 'vite.config.mjs']) await writeFile(path.join(root, name), withTracker(example(`shopping/${name}`), tracker))
  await symlink(path.join(import.meta.dirname, 'node_modules/vite-plugin-pwa'), path.join(root, 'node_modules/vite-plugin-pwa'))
  await build({ root, logLevel: 'warn' })

  const { Issuer } = createRequire(`${root}/`)('easypeers/server')
  const [issuer, key, session] = [new Issuer({ ...issuers[0], tracker: lab.ws }), await Issuer.newKey(), {}]
  const site = await serveFolder(path.join(root, 'dist'), async (request, response) => {
    if (request.url === '/login') return response.end(session.id = new URLSearchParams(await text(request)).get('name'))
    if (request.url === '/logout') return response.end(session.id = '')
    if (request.url !== '/pass') return
    if (!session.id) return response.writeHead(401).end('Please log in')
    response.end(await issuer.pass({ user: { id: session.id }, key, canWrite: true, ttl: session.ttl, ...await json(request) }))
  })
  t.after(site.stop)
  return { url: await network.route(site.url), session, issuer }
}

/** What a user does, by `page.evaluate` alone. */
function userOf (page) {
  const submit = async (name, value) => page.evaluate(([name, value]) => {
    Object.assign(document.querySelector(`[name=${name}]`), { value }).form.requestSubmit()
  }, [name, value])
  async function loads (act) {
    await page.evaluate(() => { globalThis.isOldPage = true })
    await act()
    await until('the page has reloaded', () => page.evaluate(() => !globalThis.isOldPage && !!document.querySelector('form')).catch(() => false))
  }
  return {
    sees: pattern => says(page, 'main', pattern),
    logIn: name => says(page, 'main', /Log in/).then(() => loads(() => submit('name', name))),
    logOut: () => loads(() => page.evaluate(() => document.querySelector('button').click())),
    reload: () => loads(() => page.evaluate(() => void setTimeout(() => location.reload()))),
    copies: () => page.evaluate(async () => (await indexedDB.databases()).map(({ name }) => name).filter(name => name !== 'easypeers')),
    /** The user of each unsaved change in the library's own database. */
    unsavedOf: () => page.evaluate(() => new Promise(resolve => {
      indexedDB.open('easypeers').onsuccess = ({ target: { result } }) => {
        result.transaction('unsaved').objectStore('unsaved').getAllKeys().onsuccess = ({ target }) => {
          resolve(target.result.map(([, user]) => user))
          result.close()
        }
      }
    })),
    async add (item) {
      await submit('item', item)
      await says(page, 'ul', new RegExp(item))
      // A read waits for the writes before it, which a reload would cut short.
      await page.evaluate(() => new Promise(resolve => {
        indexedDB.open(`shopping ${localStorage.userId}`).onsuccess = ({ target: { result } }) => {
          result.transaction('updates').objectStore('updates').count().onsuccess = () => resolve(result.close())
        }
      }))
    }
  }
}

for (const browser of ['Chromium', 'WebKit']) {
  test(`${browser}: the list opens and takes edits offline, saves them later, and is cleared at logout`, { timeout: 300_000 }, async t => {
    const [lab, network] = [new Lab(), createNetwork(t)]
    const webkit = browser === 'WebKit' ? await startWebKit() : undefined
    t.after(async () => {
      await webkit?.stop()
      await lab.stop()
    })
    const { url, session, issuer } = await deploy(t, lab, network)
    const { page } = await (webkit ? webkit.open(url, () => true) : lab.openUrl(url, {}, 'offline'))
    const user = userOf(page)
    await until('the service worker is installed', () => page.evaluate(async () => !!(await navigator.serviceWorker.getRegistration())?.active))
    await user.logIn('anna')
    await user.add('Milk')
    await user.sees(/^MilkSaved/)

    network.setOnline(false)
    await user.reload()
    await user.sees(/^MilkOnly on this device/)
    await user.add('Eggs')
    await user.reload()
    await user.sees(/^MilkEggsOnly on this device/)
    network.setOnline(true)
    await user.sees(/^MilkEggsSaved/)

    // Anna's session expires while she is offline. Her edit waits for her, and does not go out as Ben's.
    network.setOnline(false)
    await user.add('Tea')
    await user.reload()
    session.id = ''
    network.setOnline(true)
    await user.sees(/Log in/)
    session.id = 'ben'
    await user.reload()
    await user.logIn('ben')
    await user.sees(/^MilkEggsSaved/)
    await user.logOut()
    assert.deepEqual(await user.copies(), ['shopping anna'])
    assert.deepEqual((await user.unsavedOf()).filter(id => id !== 'anna'), [])
    await user.logIn('anna')
    await user.sees(/^MilkEggsTeaSaved/)

    // The session ends while the page is open, first by a logout elsewhere, and then by expiring. The login form comes without a reload.
    session.id = ''
    await issuer.remove({ userId: 'anna' })
    await user.sees(/Log in/)
    session.ttl = 20
    await user.logIn('anna')
    await user.sees(/^MilkEggsTeaSaved/)
    Object.assign(session, { id: '', ttl: undefined })
    await user.sees(/Log in/)
    // Anna logs in again in another tab, and this one goes on by itself.
    session.id = 'anna'
    await user.sees(/^MilkEggsTeaSaved/)
    await user.logOut()
    assert.deepEqual([await user.copies(), await user.unsavedOf()], [[], []])

    for (const kind of [TRACKER_OUTAGE, failedDownload('/(pass|easypeers/store|favicon)')]) lab.allowErrors(kind)
    assert.deepEqual(lab.errors(), [])
  })
}
