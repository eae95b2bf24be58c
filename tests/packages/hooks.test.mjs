// `easypeers/react` and `easypeers/media` from the packed package: in a Vite build with StrictMode and hot reload, on a server, and
// in TypeScript. `PACKAGES` names the folder in which `bash deploy/packages.sh` has put it.
/* global app */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, readdir, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { preview } from 'vite'
import { CAMERA } from '../browser/calls.mjs'
import { Lab, hex20, until } from '../browser/harness.mjs'

const here = import.meta.dirname
const packages = path.resolve(process.env.PACKAGES || path.join(here, '../../target/packages'))
const tool = name => path.join(here, 'node_modules/.bin', name)
const timeout = 180_000
let root
const run = (program, ...args) => promisify(execFile)(program, args, { cwd: root, env: { ...process.env, NODE_ENV: 'development' } })

const files = {
  'package.json': '{ "type": "module" }',
  'index.html': '<!doctype html><link rel="icon" href="data:,"><main></main><script type="module" src="main.js"></script>',
  'room.js': `import { createElement as h, useEffect, useRef, useState } from 'react'
import { Media } from 'easypeers/media'
import { useChannel, useHost, useMembers, usePeer, useSharedState } from 'easypeers/react'

export const version = label => function Room ({ topic, trackers, name, camera }) {
  const peer = usePeer(topic, { trackers, name, profile: { camera: !!camera } })
  const [members, host, video] = [useMembers(peer), useHost(peer), useRef()]
  const [count, setCount] = useSharedState(peer, 'count', 10)
  const [greeted, setGreeted] = useSharedState(peer, name, false, 'greetings')
  const [heard, setHeard] = useState([])
  const send = useChannel(peer, 'chat', text => setHeard([...heard, text]))
  // Before there is a peer.
  useEffect(() => setGreeted(true), [setGreeted])
  useEffect(() => {
    if (!peer) return
    const media = new Media(peer).on('stream', stream => { video.current.srcObject = stream })
    media.addStream(camera)
    return () => media.close()
  }, [peer, camera])
  if (globalThis.app) Object.assign(globalThis.app, { peer, send, setCount })
  const text = [label, members.map(one => one.name), host && (peer.isHost ? 'host' : 'guest'), count, greeted, heard].join('|')
  return [h('p', { key: 'p' }, text), h('video', { key: 'video', ref: video, muted: true, autoPlay: true })]
}`,
  'main.js': `import refresh from 'react-refresh/runtime'
refresh.injectIntoGlobalHook(window)
const [{ createElement: h, StrictMode }, { createRoot }, { version }] = await Promise.all([import('react'), import('react-dom/client'), import('./room.js')])
const [root, Room] = [createRoot(document.querySelector('main')), version('old')]
const camera = await navigator.mediaDevices.getUserMedia({ video: { width: 160, height: 120, frameRate: 5 } })
refresh.register(Room, 'Room')
globalThis.app = {
  render: props => root.render(props && h(StrictMode, null, h(Room, { camera, ...props }))),
  reload () {
    refresh.register(version('new'), 'Room')
    refresh.performReactRefresh()
  }
}`,
  'server.js': `import { createElement } from 'react'
import { renderToString } from 'react-dom/server'
import { version } from './room.js'
console.log(renderToString(createElement(version('server'), { topic: 'topic', name: 'Ann' })))`,
  'types.mts': `import { Media } from 'easypeers/media'
import { useChannel, useHost, useMembers, usePeer, usePresence, useSharedMap, useSharedState } from 'easypeers/react'
const peer = usePeer('topic', { name: 'Ann' })
const [count, setCount] = useSharedState(peer, 'count', 0)
const send = useChannel<string>(peer, 'chat', (text, { from }) => text.startsWith(from))
const host: string | null = useHost(peer)
setCount(now => now + count + useMembers(peer)[0].name.length)
const [cursors, setCursor] = usePresence<{ x: number }>(peer, 'cursor')
setCursor(Object.values(cursors).find(({ x }) => x > 0) ?? null)
// @ts-expect-error: a cursor has an x
setCursor({})
// @ts-expect-error: the channel carries text
send(1)
// @ts-expect-error: the count is a number
setCount(host)
// @ts-expect-error: the peer may be null
new Media(peer)
const board = peer!.state<{ turn: number }>('board')
board.on('change', ({ value }) => value?.toFixed())
// @ts-expect-error: the turn is a number
board.set('turn', 'X')
interface Card { title: string }
declare const card: Card
const cards = useSharedMap<Record<string, Card>>(peer, 'cards', { keep: true })
cards.update('first', now => now ?? card)
Object.values(cards.values).map(({ title }) => title.concat(cards.error?.code ?? ''))
// @ts-expect-error: a card has a title
cards.set('first', {})
usePeer('topic', { profile: card, key: peer!.viewKey, token: (_, { topic, address }) => topic + address })?.setProfile(card)
peer!.setProfile({ profile: { card } })
send('text', { meta: card })
new Media(peer!).addStream(new MediaStream(), { meta: card })
new Media<{ kind: string }>(peer!).on('stream', (stream, { meta }) => meta?.kind.concat(stream.id))`
}

before(async () => {
  root = await mkdtemp(path.join(tmpdir(), 'easypeers-hooks-'))
  for (const [name, text] of Object.entries(files)) await writeFile(path.join(root, name), text)
  await mkdir(path.join(root, 'node_modules/easypeers'), { recursive: true })
  const packed = (await readdir(packages)).find(name => /^easypeers-\d.*tgz$/.test(name))
  await run('tar', '-xf', path.join(packages, packed), '-C', 'node_modules/easypeers', '--strip-components=1')
  for (const name of ['react', 'react-dom', 'react-refresh']) await symlink(path.join(here, 'node_modules', name), path.join(root, 'node_modules', name))
})
after(() => rm(root, { recursive: true, force: true }))

test('a server renders the hooks, and TypeScript knows their types', { timeout }, async () => {
  const { stdout, stderr } = await run('node', 'server.js')
  assert.deepEqual([stdout.match(/<p>(.*)<\/p>/)[1], stderr], ['server|||10|false|', ''])
  await run(tool('tsc'), '--noEmit', '--strict', '--target', 'es2022', '--module', 'nodenext', 'types.mts')
})

test('with StrictMode and hot reload, each page is one member', { timeout }, async t => {
  // StrictMode runs effects twice only in a build for development.
  const built = await run(tool('vite'), 'build', '--mode=development', '--minify=false', '--logLevel=error')
  assert.equal(built.stdout + built.stderr, '')
  const lab = await new Lab().start({ args: ['--no-stun'], flags: CAMERA })
  const site = await preview({ root, logLevel: 'warn', preview: { host: '127.0.0.1', port: 0 } })
  t.after(() => Promise.all([lab.stop(), site.close()]))
  const props = { topic: hex20(), trackers: lab.ws }
  const open = async name => {
    const { page } = await lab.openUrl(site.resolvedUrls.local[0], {}, 'hooks')
    await page.waitForFunction(() => globalThis.app)
    const render = props => page.evaluate(props => app.render(props), props)
    await render({ ...props, name })
    const shows = text => until(`${name} shows ${text}`, async () => await page.textContent('p') === text, 90_000)
    return { page, render, shows }
  }
  const plays = ({ page }) => page.locator('video').evaluate(video => new Promise(resolve => video.requestVideoFrameCallback(() => resolve())))

  const ann = await open('Ann')
  await ann.shows('old||host|10|true|')
  await ann.page.evaluate(() => {
    app.events = []
    for (const name of ['join', 'leave']) app.peer.on(name, () => app.events.push(name))
    for (const more of [1, 2]) app.setCount(count => count + more)
  })
  const bob = await open('Bob')
  await bob.shows('old|Ann|guest|13|true|')
  await bob.page.evaluate(() => app.send('hello'))
  await ann.shows('old|Bob|host|13|true|hello')

  await bob.page.evaluate(() => app.reload())
  await bob.render({ ...props, name: 'Rob' })
  await bob.page.evaluate(() => app.send('again'))
  await bob.shows('new|Ann|guest|13|true|')
  await ann.shows('old|Rob|host|13|true|hello,again')
  await Promise.all([ann, bob].map(plays))
  assert.deepEqual(await ann.page.evaluate(() => app.events), ['join'])

  await ann.render(null)
  await bob.shows('new||host|13|true|')
  await bob.render({ ...props, topic: hex20(), name: 'Bob' })
  await until('another topic has another state', async () => (await bob.page.textContent('p')).startsWith('new||host|10|'))
  await lab.clean()
})
