// A receiver or a secret that is missing or misspelt is refused, so that it never means "everybody". The peers are in a test network.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { after, test } from 'node:test'
import { install, until } from '../harness.mjs'
import { project } from '../project.mjs'

const folder = await project({ nodeFolder: install })
const entry = path.join(folder, 'entry.mjs')
await writeFile(entry, "export * from 'easypeers'; export * from 'easypeers/testing'; export * from 'easypeers/yjs'; export { Doc } from 'yjs'")
const { Easypeers, EasypeersProvider, Doc, createTestNetwork } = await import(entry)
const network = createTestNetwork()
after(async () => {
  await network.close()
  await rm(folder, { recursive: true })
})

const timeout = 60_000
const code = 'invalid_argument'
const join = (topic, options) => new Easypeers(topic, { ...network.options, ...options })
const provide = options => new EasypeersProvider('notes', new Doc(), { ...network.options, ...options })

test('a value whose receiver is missing or misspelt reaches nobody', { timeout }, async () => {
  const [dealer, player] = [join('cards'), join('cards')]
  const values = []
  player.channel('hand').on('message', value => values.push(value))
  await once(dealer, 'join')
  const hand = dealer.channel('hand')
  await assert.rejects(hand.send('secret', { to: undefined }), { code, message: /"to" is undefined\. .* leave it out to send to everybody/ })
  for (const options of [{ to: null }, { to: '' }, { to: [undefined] }, { target: undefined }, { target: null }, { To: player.address }, { receiver: player.address }]) {
    await assert.rejects(hand.send('secret', options), { code }, JSON.stringify(options))
  }
  assert.deepEqual(await hand.send('secret', { to: [] }), [])
  await hand.send('public', { latest: undefined, meta: undefined })
  await until('the broadcast arrives', () => values.length > 0)
  assert.deepEqual(values, ['public'])
})

test('a direct message that looks like the options of a broadcast is refused', { timeout }, async () => {
  const [anna, ben] = [join('plain'), join('plain')]
  await once(anna, 'join')
  await assert.rejects(async () => anna.send(ben.address, { latest: 'cursor' }), { code, message: /would send the address to everybody/ })
})

test('an empty topic opens no room that everybody shares', async () => {
  assert.throws(() => join(''), { code, message: /the topic is empty/ })
  await join('', { key: Easypeers.newKey() }).close()
})

test('the text "false" switches nothing on', () => {
  for (const name of ['compat', 'acceptBridged', 'canHost']) assert.throws(() => join('room', { [name]: 'false' }), { code, message: /Pass true or false/ })
})

test('a protection that is missing or misspelt opens no room', { timeout }, () => {
  for (const open of [options => join('room', options), provide]) {
    for (const name of ['password', 'key', 'allow', 'identifier']) {
      assert.throws(() => open({ [name]: undefined }), { code, message: new RegExp(`"${name}" is undefined\\. .* leave it out`) })
    }
    assert.throws(() => open({ password: '' }), { code })
    assert.throws(() => open({ pass: undefined }), { code, message: /Easypeers\.login/ })
    for (const name of ['pasword', 'Password', 'passphrase', 'pwd', 'secret', 'Key', 'viewKey', 'alow', 'relayonly', 'transport']) {
      assert.throws(() => open({ [name]: 'hunter2' }), error => error.code === code && error.message.includes(name) && !error.message.includes('hunter2'))
    }
  }
  for (const options of ['hunter2', Promise.resolve({ password: 'hunter2' })]) {
    assert.throws(() => new Easypeers('room', options), error => error.code === code && !error.message.includes('hunter2'))
  }
  assert.throws(() => new EasypeersProvider(join('open'), new Doc(), { password: 'hunter2' }), { code, message: /Pass it to new Easypeers/ })
})

test("one secret is enough, and y-webrtc's `password: null` means none", { timeout }, async () => {
  assert.ok(join('keyed', { key: Easypeers.newKey(), password: undefined }).viewKey)
  const provider = provide({ password: null })
  await once(join('notes'), 'join')
  await provider.destroy()
})
