// How documents follow their store, are erased and compacted, and what a Yjs provider does in less usual situations. The peers are
// native and run in this process.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { after, afterEach, before, describe, test } from 'node:test'
import * as Y from 'yjs'
import { hex20, install, until } from '../harness.mjs'
import { project } from '../project.mjs'
import { startProxy, startStore } from '../store.mjs'

const LONG = 90_000
const timeout = 3 * LONG
/** The options of a member that links to nobody. */
const APART = { allow: () => false }
let store, folder, Easypeers, EasypeersProvider
/** What a test has to end, the last first. */
const endings = []

before(async () => {
  store = await startStore()
  folder = await project({ nodeFolder: install })
  const entry = path.join(folder, 'entry.mjs')
  await writeFile(entry, "export { Easypeers } from 'easypeers'\nexport * from 'easypeers/yjs'\n");
  ({ Easypeers, EasypeersProvider } = await import(entry))
})
after(async () => {
  await store?.stop()
  if (folder) await rm(folder, { recursive: true })
})

async function endAll () { for (const end of endings.splice(0).reverse()) await end() }

async function own (starting) {
  const started = await starting
  endings.push(started.stop)
  return started
}

function join (topic, options) {
  const peer = new Easypeers(topic, { trackers: store.ws, iceServers: [], ...options })
  endings.push(() => peer.close())
  return peer
}

/** A provider, with the `codes` of its errors. */
function open (peer, options = { keep: true }, doc = new Y.Doc()) {
  const provider = Object.assign(new EasypeersProvider(peer, doc, options), { codes: [] })
  provider.on('error', error => provider.codes.push(error.code))
  endings.push(provider.destroy)
  return provider
}

const text = ({ doc }) => doc.getText('text')
const type = (provider, words) => text(provider).insert(text(provider).length, words)
const loaded = async provider => (await provider.loaded, provider)
const saved = provider => until('it is saved', () => provider.saved, LONG)
const has = (provider, words) => until(`it has "${words}"`, () => String(text(provider)) === words, LONG)
const fails = (provider, code) => until(`the error ${code}`, () => provider.codes.includes(code), LONG)

/** A member that only reaches the store. */
const offstage = (topic, keep, options, doc) => open(join(topic, { trackers: 'ws://127.0.0.1:9', ...options }), { keep }, doc)

describe('the store', () => {
  afterEach(endAll)

  test('an open document gets what a member without a link has saved, also after a restart of the tracker', { timeout }, async () => {
    const server = await own(startStore())
    const [topic, options] = [hex20(), { trackers: server.ws }]
    const reader = await loaded(open(join(topic, options)))
    const edit = async words => {
      const script = offstage(topic, server.ws)
      type(script, words)
      assert.equal(await script.destroy(), true)
      // A poll would come after 15 s at the earliest.
      await until('the reader has it', () => String(text(reader)).includes(words), 14_000)
    }
    await edit('one')
    await server.kill()
    await until('the reader has lost its tracker', () => reader.peer.status().trackers === 0, LONG)
    await server.start()
    await until('the reader is back', () => reader.peer.status().trackers === 1, LONG)
    await edit('two')
  })

  test('a newcomer is loaded only with the edits that the store does not have yet', { timeout }, async () => {
    const topic = hex20()
    let isHeld = false
    let release
    const released = new Promise(resolve => { release = resolve })
    const proxy = await own(startProxy(store, ({ action }) => isHeld && action === 'append' && released))
    const member = await loaded(open(join(topic), { keep: proxy.ws }))
    type(member, 'Title. ')
    await saved(member)
    isHeld = true
    type(member, 'Heading.')
    const found = String(text(await loaded(open(join(topic)))))
    release()
    assert.equal(found, 'Title. Heading.')
  })

  test('peer.saved covers every kept document, and waits through an outage', { timeout }, async () => {
    const server = await own(startStore())
    const topic = hex20()
    const peer = join(topic, { trackers: server.ws })
    const events = []
    peer.on('saved', event => events.push([event, notes.saved, board.saved]))
    const [notes, board] = [open(peer), peer.state('board', { keep: true }).on('error', () => {})]
    peer.state('passing').set('not kept', 1)
    assert.equal(peer.saved, true, 'nothing has changed')
    await Promise.all([notes.loaded, board.loaded])
    await server.kill()
    type(notes, 'offline')
    assert.equal(peer.saved, false)
    board.set('round', 1)
    await fails(notes, 'unreachable')
    await assert.rejects(notes.erase(), { code: 'unreachable' })
    await assert.rejects(notes.compact(), { code: 'unreachable' })
    assert.deepEqual([peer.saved, events], [false, []])
    await server.start()
    await until('the event has come', () => events.length > 0, LONG)
    assert.deepEqual([peer.saved, events], [true, [[{ saved: true }, true, true]]])
    assert.equal(String(text(await loaded(offstage(topic, server.ws)))), 'offline')
  })

  test('an erased document stays erased for open members, later visitors and those that bring a copy', { timeout }, async () => {
    const server = await own(startStore())
    const [topic, options] = [hex20(), { trackers: server.ws, key: Easypeers.newKey() }]
    const peer = join(topic, options)
    const [writer, other, viewer] = [peer, join(topic, options), join(topic, { ...options, key: peer.viewKey })].map(one => open(one))
    type(await loaded(writer), 'secret')
    await Promise.all([saved(writer), has(other, 'secret'), has(viewer, 'secret')])
    await assert.rejects(viewer.erase(), { code: 'read_only' })
    await assert.rejects(viewer.compact(), { code: 'read_only' })
    await assert.rejects(open(peer, { channel: 'passing' }).erase(), { code: 'invalid_argument' })
    await assert.rejects(open(peer, { channel: 'later', keep: true, connect: false }).erase(), { code: 'closed' })

    type(writer, ' and unsaved')
    await writer.erase()
    await assert.rejects(writer.erase(), { code: 'deleted' })
    for (const provider of [writer, other, viewer]) {
      await fails(provider, 'deleted')
      assert.deepEqual([provider.codes, provider.connected, provider.saved, await provider.destroy()], [['deleted'], false, false, false])
    }
    assert.equal(peer.saved, true, 'nothing is left to save')

    await server.kill()
    await server.start()
    await assert.rejects(open(join(topic, options), { keep: true }, other.doc).loaded, { code: 'deleted' })
    const visitor = open(join(topic, options))
    await assert.rejects(visitor.loaded, { code: 'deleted' })
    assert.equal(text(visitor).length, 0)
  })

  test('a state is erased, and a provider that owns its peer hears that it has worked', { timeout }, async () => {
    const topic = hex20()
    const peer = join(topic)
    await assert.rejects(peer.state('board').erase(), { code: 'invalid_argument' })
    peer.state('board').set('winner', 'Anna')
    const board = peer.state('board', { keep: true })
    assert.equal(peer.saved, false)
    await board.erase()
    assert.deepEqual([board.saved, peer.saved], [false, true])
    await assert.rejects(board.erase(), { code: 'deleted' })
    await assert.rejects(join(topic, APART).state('board', { keep: true }).on('error', () => {}).loaded, { code: 'deleted' })
    await (await loaded(open(hex20(), { keep: true, trackers: store.ws, iceServers: [] }))).erase()
  })

  test('after compact, neither the log nor the records that it replaced have deleted text', { timeout }, async () => {
    const topic = hex20()
    const proxy = await own(startProxy(store))
    const writer = await loaded(open(join(topic), { keep: proxy.ws }, new Y.Doc({ gc: false })))
    await writer.compact()
    type(writer, 'Public. Confidential.')
    await saved(writer)
    type(writer, ' Unsaved.')
    text(writer).delete(7, text(writer).length - 7)
    const history = async () => Buffer.from(Y.encodeStateAsUpdate((await loaded(offstage(topic, store.ws, {}, new Y.Doc({ gc: false })))).doc)).toString()
    assert.match(await history(), /Confidential/)
    await writer.compact()
    assert.equal(writer.saved, true)
    const after = await history()
    assert.ok(/Public/.test(after) && !/Confidential|Unsaved/.test(after), after)
    const writes = proxy.requests.filter(({ action }) => action !== 'load').slice(-2)
    assert.deepEqual(writes.map(({ action, status }) => [action, status]), [['compact', 200], ['compact', 200]])
    assert.equal(writes[0].record.length, writes[1].record.length, 'the replaced records are the first of two equal snapshots')
  })

  /** All that a viewer who keeps deleted content gets, as text. */
  const seenBy = async viewer => Buffer.from(Y.encodeStateAsUpdate((await loaded(viewer)).doc)).toString()

  /** A writer with an undo manager, who has saved a remark and deleted it. */
  async function withDeletedRemark (doc) {
    const [topic, key] = [hex20(), Easypeers.newKey()]
    const writer = await loaded(open(join(topic, { key }), { keep: true }, doc))
    const history = new Y.UndoManager(text(writer), { captureTimeout: 0 })
    type(writer, 'Public. Remark.')
    await saved(writer)
    text(writer).delete(7, 8)
    const viewing = { key: writer.peer.viewKey }
    return { topic, key, writer, history, viewing, stored: () => seenBy(offstage(topic, store.ws, viewing, new Y.Doc({ gc: false }))) }
  }

  test('a new viewer finds no deleted text in the store once the document is closed', { timeout }, async () => {
    const { writer, stored } = await withDeletedRemark()
    assert.equal(await writer.destroy(), true)
    assert.deepEqual((await stored()).match(/Public|Remark/g), ['Public'])
  })

  for (const [when, prepare] of Object.entries({
    'while it removes deleted text': async writer => { await saved(writer); text(writer).delete(7, 8) },
    'with an unsaved deletion': writer => text(writer).delete(7, 8),
    'while it compacts': async writer => { text(writer).delete(7, 8); await writer.compact(); writer.compact().catch(() => {}) }
  })) {
    test(`an editor that empties its document after \`destroy\` loses nothing, ${when}`, { timeout }, async () => {
      const topic = hex20()
      const writer = await loaded(open(join(topic)))
      type(writer, 'Public. Remark.')
      await prepare(writer)
      const closing = writer.destroy()
      text(writer).delete(0, 7)
      assert.equal(await closing, true)
      assert.equal(String(text(await loaded(offstage(topic, store.ws)))), 'Public.')
    })
  }

  test('nor does one that first destroys the document', { timeout }, async () => {
    const topic = hex20()
    const writer = await loaded(open(join(topic)))
    const words = text(writer)
    type(writer, 'Public. Remark.')
    words.delete(7, 8)
    writer.doc.destroy()
    words.delete(0, 7)
    assert.equal(await writer.destroy(), true)
    assert.equal(String(text(await loaded(offstage(topic, store.ws)))), 'Public.')
  })

  test('`destroy` inside a transaction or an observer keeps that edit', { timeout }, async () => {
    for (const [keep, isInObserver] of [[true, true], [true, false], [false, true], [false, false]]) {
      const topic = hex20()
      const writer = await loaded(open(join(topic), { keep }))
      const other = keep ? undefined : await loaded(open(join(topic), {}))
      type(other ?? writer, 'A')
      await (keep ? saved(writer) : has(writer, 'A'))
      let closing
      if (isInObserver) text(writer).observe(() => { closing = writer.destroy() })
      writer.doc.transact(() => {
        type(writer, 'B')
        if (!isInObserver) closing = writer.destroy()
      })
      assert.equal(await closing, true)
      assert.equal(String(text(other ?? await loaded(offstage(topic, store.ws)))), 'AB')
    }
  })

  test('a new viewer gets no deleted text from an open writer, whose undo still works', { timeout }, async () => {
    const { topic, writer, history, viewing, stored } = await withDeletedRemark()
    const viewer = open(join(topic, viewing), {}, new Y.Doc({ gc: false }))
    await has(viewer, 'Public.')
    assert.doesNotMatch(await seenBy(viewer), /Remark/)
    await until('the store has lost it too', async () => !/Remark/.test(await stored()), LONG)
    history.undo()
    await has(viewer, 'Public. Remark.')
    assert.deepEqual(writer.codes, [])
  })

  test('the next writer removes deleted text that its author has left in the store', { timeout }, async () => {
    const { topic, key, writer, stored } = await withDeletedRemark(new Y.Doc({ gc: false }))
    await writer.destroy()
    assert.match(await stored(), /Remark/)
    await (await loaded(offstage(topic, store.ws, { key }))).destroy()
    assert.deepEqual((await stored()).match(/Public|Remark/g), ['Public'])
  })

  test('the history stays while every writer has gc: false, whatever viewers have', { timeout }, async () => {
    const { topic, key, writer, viewing, stored } = await withDeletedRemark(new Y.Doc({ gc: false }))
    await writer.destroy()
    await (await loaded(offstage(topic, store.ws, viewing))).destroy()
    await (await loaded(offstage(topic, store.ws, { key }, new Y.Doc({ gc: false })))).destroy()
    assert.match(await stored(), /Remark/)
  })

  test('what an undo manager retains does not fill the document', { timeout }, async () => {
    const server = await own(startStore('--store-max-document', '64KiB'))
    const author = await loaded(open(join(hex20(), { trackers: server.ws })))
    const pictures = author.doc.getMap('pictures')
    const history = new Y.UndoManager(pictures, { captureTimeout: 0 })
    for (let count = 0; count < 3; count++) {
      pictures.set('cover', new Uint8Array(randomBytes(40_000)))
      await until('it is saved or refused', () => author.saved || author.codes.length > 0, LONG)
    }
    assert.deepEqual([author.codes, history.undoStack.length], [[], 3])
  })
})

describe('subdocuments', () => {
  afterEach(endAll)

  const pages = ({ doc }) => doc.getMap('pages')
  const addPage = (parent, words, options) => {
    const page = { doc: pages(parent).set('first', new Y.Doc(options)) }
    type(page, words)
    return page
  }
  const loadPage = async parent => {
    const doc = await until('the parent has the page', () => pages(parent).get('first'), LONG)
    doc.load()
    await doc.whenLoaded
    return { doc }
  }

  test('they are kept with their parent, also nested ones and those that are closed at once', { timeout }, async () => {
    for (const end of [author => author.destroy(), author => (author.doc.destroy(), author.destroy())]) {
      const topic = hex20()
      const author = await loaded(open(topic, { keep: true, trackers: store.ws, iceServers: [] }))
      const page = addPage(author, 'outer')
      const seen = []
      page.doc.on('update', () => seen.push(author.saved))
      await saved(author)
      author.on('saved', () => seen.push('saved'))
      type(page, '!')
      assert.deepEqual([author.saved, seen], [false, [false]])
      addPage(page, 'inner')
      assert.equal(await end(author), true)
      const outer = await loadPage(offstage(topic, store.ws))
      assert.deepEqual([outer, await loadPage(outer)].map(text).map(String), ['outer!', 'inner'])
    }
  })

  test('members edit one together, also before loading it and while disconnected', { timeout }, async () => {
    const topic = hex20()
    const [anna, ben] = [await loaded(open(join(topic), {})), await loaded(open(join(topic), {}))]
    const page = addPage(anna, 'a', { autoLoad: false })
    const copy = { doc: await until('Ben has the page', () => pages(ben).get('first'), LONG) }
    type(copy, 'a')
    await Promise.all([has(page, 'aa'), has(copy, 'aa')])
    await ben.disconnect()
    type(copy, 'b')
    assert.equal(await ben.disconnect(), false)
    ben.connect()
    await has(page, 'aab')
    assert.deepEqual([anna.codes, ben.codes], [[], []])
  })

  test('one that was kept with a provider of its own opens, and such a provider takes over', { timeout }, async () => {
    const topic = hex20()
    const author = await loaded(open(join(topic)))
    const { doc } = addPage(author, 'mine')
    const own = open(author.peer, { channel: doc.guid, keep: true }, doc)
    assert.deepEqual(await Promise.all([own.destroy(), author.destroy()]), [true, true])
    const reader = await loaded(offstage(topic, store.ws))
    const page = await loadPage(reader)
    assert.equal(String(text(page)), 'mine')
    const late = open(reader.peer, { channel: doc.guid, keep: store.ws }, page.doc)
    type(late, ' too')
    assert.equal(await late.destroy(), true)
    await has(await loadPage(offstage(topic, store.ws)), 'mine too')
  })

  test('one whose provider is in another room stays out of this room', { timeout }, async () => {
    const topic = hex20()
    const author = await loaded(open(join(topic)))
    const secret = open(join(hex20()), { keep: true }, addPage(author, 'secret').doc)
    assert.deepEqual(await Promise.all([secret.destroy(), author.destroy()]), [true, true])
    assert.equal(String(text(await loadPage(offstage(topic, store.ws)))), '')
  })

  test('one that cannot be saved is reported, and its guid replaces no handler', { timeout }, async () => {
    const author = await loaded(open(join(hex20())))
    author.peer.handle('buzz', () => 'mine')
    addPage(author, 'lost', { guid: 'buzz' })
    await fails(author, 'invalid_argument')
    assert.equal(await author.peer.request('host', 'buzz'), 'mine')
    assert.deepEqual([author.saved, await author.destroy()], [false, false])
  })

  test('one that is edited and unloaded while its parent is disconnected is saved later', { timeout }, async () => {
    const topic = hex20()
    const author = await loaded(open(join(topic)))
    const page = addPage(author, 'first')
    await author.disconnect()
    type(page, ' second')
    page.doc.destroy()
    assert.equal(author.saved, false)
    author.connect()
    assert.deepEqual([await author.destroy(), author.codes], [true, []])
    assert.equal(String(text(await loadPage(offstage(topic, store.ws)))), 'first second')
  })

  const reopenings = {
    unloaded: (_author, doc) => doc.destroy(),
    moved: (author, { guid }) => pages(author).set('first', new Y.Doc({ guid })),
    'removed and restored': author => {
      const history = new Y.UndoManager(pages(author))
      pages(author).delete('first')
      history.undo()
    }
  }
  for (const [how, reopen] of Object.entries(reopenings)) {
    test(`one that is ${how} with unsaved edits keeps those and later ones`, { timeout }, async () => {
      for (const waits of [true, false]) {
        const topic = hex20()
        const author = await loaded(open(join(topic)))
        const page = addPage(author, '')
        await page.doc.whenLoaded
        type(page, 'first')
        reopen(author, page.doc)
        const again = waits ? await loadPage(author) : { doc: pages(author).get('first') }
        if (waits) assert.equal(String(text(again)), 'first')
        type(again, 'SECOND EDIT')
        assert.deepEqual([await author.destroy(), author.codes], [true, []])
        assert.match(String(text(await loadPage(offstage(topic, store.ws)))), /^(firstSECOND EDIT|SECOND EDITfirst)$/)
      }
    })
  }

  test('one that is added in its new place before it leaves the old one connects then', { timeout }, async () => {
    const author = await loaded(open(join(hex20())))
    const { doc } = addPage(author, 'moved')
    await doc.whenLoaded
    const page = { doc: pages(author).set('second', new Y.Doc({ guid: doc.guid })) }
    await fails(author, 'invalid_argument')
    pages(author).delete('first')
    await Promise.all([has(page, 'moved'), saved(author)])
  })

  test('what one gets after a provider in another room has taken over stays out of this room', { timeout }, async () => {
    const topic = hex20()
    const author = await loaded(open(join(topic)))
    const outer = addPage(author, 'public')
    const inner = addPage(outer, 'public')
    // The automatic providers start, but have not read the store yet.
    for (let turn = 0; turn < 5; turn++) await undefined
    const secret = open(join(hex20()), { keep: true }, outer.doc)
    for (const page of [outer, inner]) type(page, ' secret')
    assert.deepEqual(await Promise.all([secret.destroy(), author.destroy()]), [true, true])
    const found = await loadPage(offstage(topic, store.ws))
    assert.deepEqual([found, await loadPage(found)].map(text).map(String), ['public', 'public'])
  })

  test('a provider for another Y.Doc with its guid replaces the automatic one', { timeout }, async () => {
    for (const waits of [true, false]) {
      const topic = hex20()
      const author = await loaded(open(join(topic)))
      const page = addPage(author, '')
      const { guid } = page.doc
      if (waits) await page.doc.whenLoaded
      const twin = await loaded(open(author.peer, { channel: guid, keep: true }, new Y.Doc({ guid })))
      type(twin, 'twin')
      await Promise.all([saved(twin), saved(author)])
      assert.deepEqual(author.codes, [])
      type(page, 'page')
      await fails(author, 'invalid_argument')
      assert.equal(author.saved, false)
      assert.deepEqual([await twin.destroy(), await author.destroy()], [true, true])
      assert.match(String(text(await loadPage(offstage(topic, store.ws)))), /^(twinpage|pagetwin)$/)
    }
  })

  test('erasing a copy of their parent leaves them alone', { timeout }, async () => {
    const topic = hex20()
    const author = await loaded(open(join(topic)))
    addPage(author, 'chapter')
    assert.equal(await author.destroy(), true)
    const copy = open(join(topic), { channel: 'version 1', keep: true })
    Y.applyUpdate(copy.doc, Y.encodeStateAsUpdate(author.doc))
    await (await loaded(copy)).erase()
    await has(await loadPage(offstage(topic, store.ws)), 'chapter')
  })

  test('an erased one leaves its parent saved, unless it is edited', { timeout }, async () => {
    const topic = hex20()
    const author = await loaded(open(join(topic)))
    const { doc } = addPage(author, 'gone')
    await (await loaded(open(author.peer, { channel: doc.guid, keep: true }, doc))).erase()
    assert.equal(await author.destroy(), true)
    const reader = await loaded(offstage(topic, store.ws))
    const page = { doc: pages(reader).get('first') }
    page.doc.load()
    await saved(reader)
    await reader.compact()
    assert.deepEqual([await reader.disconnect(), reader.codes], [true, []])
    reader.connect()
    type(page, 'lost')
    assert.deepEqual([reader.saved, await reader.destroy()], [false, false])
  })
})

describe('the provider', () => {
  afterEach(endAll)

  test('a viewer hears that the only writer has started again without the old text', { timeout }, async () => {
    const [topic, key] = [hex20(), Easypeers.newKey()]
    const first = await loaded(open(join(topic, { key }), {}))
    const viewer = open(join(topic, { key: first.peer.viewKey }), {})
    type(first, 'old')
    await has(viewer, 'old')
    await first.peer.close()
    assert.deepEqual(viewer.codes.filter(Boolean), [])
    type(await loaded(open(join(topic, { key }), {})), 'new')
    await fails(viewer, 'diverged')
  })

  test('a second attempt to hand a document over has no edit from after `destroy`', { timeout }, async () => {
    // The first attempt goes to either of the two.
    for (const leaving of [0, 1]) {
      const topic = hex20()
      const writer = await loaded(open(join(topic), {}))
      const others = [await loaded(open(join(topic), {})), await loaded(open(join(topic), {}))]
      for (const other of others) type(other, 'a')
      for (const provider of [writer, ...others]) await has(provider, 'aa')
      others.splice(leaving, 1)[0].destroy()
      type(writer, 'b')
      const closing = writer.destroy()
      text(writer).delete(0, 2)
      assert.equal(await closing, true)
      assert.equal(String(text(others[0])), 'aab')
    }
  })

  test("Yjs's own cleanup of formatting is no edit of a viewer", { timeout }, async () => {
    const [topic, key] = [hex20(), Easypeers.newKey()]
    const viewer = open(join(topic, { key: join(topic, { key }).viewKey }), {})
    const [one, other] = [new Y.Doc(), new Y.Doc()]
    type({ doc: one }, 'first word')
    for (const doc of [other, viewer.doc]) Y.applyUpdate(doc, Y.encodeStateAsUpdate(one), viewer)
    let cleanups = 0
    text(viewer)
    viewer.doc.on('update', (_update, _origin, _doc, { local }) => { cleanups += local })
    for (const doc of [one, other]) text({ doc }).format(0, 5, { bold: true })
    for (const doc of [one, other]) Y.applyUpdate(viewer.doc, Y.encodeStateAsUpdate(doc), viewer)
    assert.deepEqual([cleanups, viewer.codes], [1, []])
    text(viewer).format(0, 5, { bold: null })
    assert.deepEqual(viewer.codes, ['read_only'])
  })

  test('the awareness of a new provider for the same document is seen at once', { timeout }, async () => {
    const topic = hex20()
    const [watcher, first] = [open(join(topic), {}), open(join(topic), {})]
    const { doc, peer } = first
    const cursor = () => watcher.awareness.getStates().get(doc.clientID)?.cursor
    for (let at = 1; at <= 300; at++) first.awareness.setLocalStateField('cursor', at)
    await until('the last move has arrived', () => cursor() === 300, LONG)
    await first.destroy()
    open(peer, {}, doc).awareness.setLocalStateField('cursor', 'again')
    await until('the new state is seen', () => cursor() === 'again', LONG)
  })

  test('a document above 16 MiB fails once, and arrives when it has shrunk', { timeout }, async () => {
    const topic = hex20()
    const holder = await loaded(open(join(topic), {}))
    holder.doc.getMap('files').set('large', new Uint8Array(17 << 20))
    type(holder, 'small')
    const newcomer = open(join(topic), {})
    await assert.rejects(newcomer.loaded, { code: 'too_long' })
    // The earlier failure no longer counts once the content is there.
    const loading = new Promise(resolve => text(newcomer).observe(() => resolve(newcomer.loaded)))
    holder.doc.getMap('files').delete('large')
    await loading
    assert.equal(String(text(newcomer)), 'small')
    assert.deepEqual(newcomer.codes, ['too_long'])
  })

  test('documents that nobody else has open send nothing while idle, and their greetings wait in no backlog', { timeout }, async t => {
    const topic = hex20()
    const [peer, bystander] = [join(topic), join(topic)]
    // `members()` can be ahead of these events, and a provider that hears of a new member sends its awareness state once more.
    await Promise.all(['connect', 'join'].map(event => new Promise(resolve => peer.once(event, resolve))))
    const intervals = t.mock.method(globalThis, 'setInterval')
    const notes = await loaded(open(peer, { channel: 'notes' }))
    await peer.channel('game state').send({ kind: 'round' }, { to: bystander.address })
    const heard = []
    for (const name of ['notes state', 'game state']) bystander.channel(name).on('message', () => heard.push(name))
    await until('the backlog is delivered', () => heard.length > 0)
    assert.deepEqual(heard, ['game state'])

    const sends = ['state', 'awareness', 'edits'].map(end => t.mock.method(peer.channel(`notes ${end}`), 'send'))
    intervals.mock.calls.find(({ arguments: [, time] }) => time === 30_000).arguments[0]()
    notes.awareness.setLocalState(notes.awareness.getLocalState())
    assert.deepEqual(sends.map(({ mock }) => mock.callCount()), [0, 0, 0])
    const late = open(bystander, { channel: 'notes' })
    await until('a late editor sees the idle one', () => late.awareness.getStates().has(notes.doc.clientID), LONG)
  })

  test('a quiet neighbour that `allow` no longer accepts is dropped', { timeout }, async () => {
    const [topic, banned] = [hex20(), new Set()]
    const [strict, quiet] = [join(topic, { allow: address => !banned.has(address) }), join(topic)]
    await until('they know each other', () => strict.members().length === 1 && strict.wireCount === 1, LONG)
    banned.add(quiet.address)
    await until('the link has ended', () => strict.members().length + strict.wireCount === 0, 30_000)
  })
})
