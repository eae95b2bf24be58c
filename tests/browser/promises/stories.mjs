// The promises of the manual. All stories play in one room, whose members are Anna, Ben and Chloe. With keys or passes, Chloe is a viewer.
//
// These functions run inside each member, where they can use only globals and `app`:
//   start    adds listeners, right after the peer is created.
//   before   runs in Anna alone, before the others arrive or return. It is left out if all arrive at the same moment.
//   arrive   runs at once on arrival, and returns what the member sees at the moment of the promise.
// tests/src/bin/member has the same three in Rust.
// `check` then runs in the test, with those results by name. Checks run in the order of this list, and the last ones empty the room.
/* global yjs, bytes, sha256 */
import assert from 'node:assert/strict'
import { until } from '../harness.mjs'
import { pipeLines } from './terminal.mjs'

/** The only other way off the list is to be reported as lost, which takes at least this many milliseconds. */
const REFUTE_MS = 5000

/** Waits until exactly one of these members is the host, and all of them name it. */
async function agreeOnHost (members) {
  const views = () => Promise.all(members.map(member => member.run(({ name, peer }) => ({ name, address: peer.address, host: peer.host, isHost: peer.isHost }))))
  const isAgreed = all => {
    const hosts = all.filter(({ isHost }) => isHost)
    return hosts.length === 1 && all.every(({ host }) => host === hosts[0].address)
  }
  await until('all agree on one host', async () => isAgreed(await views())).catch(async error => {
    throw new Error(`${error.message}: ${JSON.stringify(await views())}`)
  })
}

/**
 * Returns pairs of an author and a member that must get the author's first messages. If all arrive at the same moment, some may not have
 * started when the first one sends, so the receivers are those that the author listed at that moment.
 */
function deliveries (room, seen) {
  if (room.isPrepared) return room.guests.map(guest => [guest, room.anna])
  return room.members.flatMap(author => room.members.filter(({ address }) => seen[author.name].includes(address)).map(receiver => [author, receiver]))
}

export const stories = [
  {
    name: 'lifecycle: after joined(), the members and the host are known',
    includesVisitors: true,
    async arrive ({ peer }) {
      await peer.joined()
      return { host: peer.host, isHost: peer.isHost, names: peer.members().map(({ name }) => name) }
    },
    check (room, seen) {
      assert.equal(Object.values(seen).filter(({ isHost }) => isHost).length <= 1, true, `two hosts: ${JSON.stringify(seen)}`)
      for (const { name } of room.isPrepared ? room.newcomers : []) {
        assert.equal(seen[name].host, room.anna.address, `the host of ${name}`)
        assert.ok(seen[name].names.includes('Anna'), `${name} lists Anna`)
      }
    }
  },
  {
    name: 'members: the room ends up with exactly one host, and all agree on it',
    check: room => agreeOnHost(room.members)
  },
  {
    name: 'delivery: messages that are sent right after joined() arrive in order and once, even if their author leaves',
    includesVisitors: true,
    start (app) {
      app.chat = []
      app.peer.channel('chat').on('message', ([visit, number], { late }) => app.chat.push([visit, late ? 'late' : number]))
    },
    async arrive ({ peer, visit, ready, game, hasReturned }) {
      await (hasReturned ? ready(game) : peer.joined())
      const listed = peer.members().map(({ address }) => address)
      await Promise.all([1, 2, 3].map(number => peer.channel('chat').send([visit, number])))
      await peer.flush()
      return listed
    },
    async check (room, seen) {
      const pairs = deliveries(room, seen)
      assert.ok(pairs.length > 0, 'nobody listed another member after joined()')
      for (const [{ visit }, receiver] of pairs) {
        const numbers = () => receiver.run(({ chat }, visit) => chat.filter(([from]) => from === visit).map(([, number]) => number), visit)
        await until(`${receiver.name} has the messages of ${visit}`, async () => (await numbers()).length >= 3)
        assert.deepEqual(await numbers(), [1, 2, 3], `the messages of ${visit} at ${receiver.name}`)
      }
    }
  },
  {
    name: 'state: loaded brings what the room has, so a default replaces nothing',
    start (app) { app.game = app.watch(app.peer.state('game')) },
    before ({ game }) { game.set('round', 42) },
    async arrive ({ game, peer, ready, name }) {
      await ready(game)
      if (peer.canWrite && game.get('round') === undefined) game.set('round', name)
      return game.get('round')
    },
    check (room, seen) {
      assert.equal(seen.Ben, room.isPrepared ? 42 : seen.Anna)
      if (room.isPrepared) assert.equal(seen.Chloe, 42)
    }
  },
  {
    name: 'Yjs: a document gets its first content once',
    needs: ({ runtime }) => !runtime.lacksYjs,
    start (app) {
      app.provider = app.watch(new yjs.EasypeersProvider(app.peer, new yjs.Doc()))
      app.text = app.provider.doc.getText('text')
    },
    before ({ text }) { text.insert(text.length, ' home') },
    async arrive ({ provider, text, peer, ready }) {
      await ready(provider)
      if (peer.canWrite && text.length === 0) text.insert(0, 'Welcome')
      return text.toString()
    },
    async check (room, seen) {
      const expected = room.isPrepared ? 'Welcome home' : 'Welcome'
      assert.equal(seen.Ben, expected)
      if (room.isPrepared) assert.equal(seen.Chloe, expected)
      await room.ben.run(({ text }) => text.insert(text.length, '!'))
      for (const member of room.members) {
        assert.equal(await member.until('the edit arrives', ({ text }) => text.toString().includes('!') && text.toString()), `${expected}!`)
      }
    }
  },
  {
    name: "requests: the host runs each on a current copy, and the answer follows the handler's writes",
    start ({ peer, game }) {
      peer.handle('ticket', () => ({ ticket: game.update('tickets', count => (count ?? 0) + 1), wasCurrent: peer.isHost && game.current }))
    },
    async arrive ({ peer, game }) {
      const answer = await peer.request('host', 'ticket', null, { timeout: 60_000 })
      return { ...answer, found: game.get('tickets') }
    },
    check (room, seen) {
      const answers = room.members.map(({ name }) => seen[name])
      assert.equal(new Set(answers.map(({ ticket }) => ticket)).size, 3, JSON.stringify(answers))
      for (const { ticket, found, wasCurrent } of answers) assert.ok(wasCurrent && found >= ticket, JSON.stringify(answers))
    }
  },
  {
    name: 'members: a join comes before the values of its member, and a new profile reaches everybody',
    start (app) {
      const joined = new Set()
      app.unannounced = []
      app.peer.on('join', ({ address }) => joined.add(address))
      app.peer.channel('chat').on('message', (_, { from }) => joined.has(from) || app.unannounced.push(from))
    },
    async check (room) {
      await room.ben.run(({ peer }) => peer.setProfile({ team: 'red' }))
      for (const member of [room.anna, room.chloe]) {
        await member.until('the profile arrives', ({ peer }) => peer.members().some(({ profile }) => profile.team === 'red'))
      }
      for (const member of room.members) {
        await member.until('exactly the other two are listed', ({ peer }) => peer.members().length === 2)
        const unannounced = await member.run(({ unannounced }) => unannounced)
        assert.deepEqual(room.members.filter(({ address }) => unannounced.includes(address)).map(({ name }) => name), [])
      }
    }
  },
  {
    name: 'delivery: the receipt "delivered" means that the receiver gets the message',
    start (app) { app.peer.on('message', ({ message, direct }) => { app.lastMessage = [message, direct] }) },
    async check ({ ben, chloe }) {
      assert.equal((await ben.run(({ peer }, to) => peer.send(to, 'psst'), chloe.address)).result, 'delivered')
      assert.deepEqual(await chloe.until('the message arrives', ({ lastMessage }) => lastMessage), ['psst', true])
    }
  },
  {
    name: 'files: done means that the receiver has the whole file',
    start (app) { app.peer.on('file', offer => { app.file = offer.accept() }) },
    async check ({ anna, ben }) {
      const sent = await ben.run(async ({ peer }, to) => {
        await peer.sendFile(to, new Blob([bytes(1, 200_000)]), { name: 'photo.jpg' }).done
        return sha256(bytes(1, 200_000))
      }, anna.address)
      assert.equal(await anna.run(async ({ file }) => sha256(await (await file).arrayBuffer())), sent)
    }
  },
  {
    name: 'keys: a viewer cannot write, and is never the host',
    needs: ({ access }) => access.hasViewer,
    async check ({ chloe }) {
      const result = await chloe.run(async ({ peer, game }) => [peer.isHost, await (async () => game.set('round', 0))().catch(({ code }) => code)])
      assert.deepEqual(result, [false, 'read_only'])
    }
  },
  {
    name: 'terminal: status 0 of a pipe means that the listener gets the line',
    needs: ({ runtime }) => runtime.hasTerminal,
    check: pipeLines
  },
  {
    name: 'members: one that closes leaves at once, and the listener finds the new host',
    start (app) {
      app.left = {}
      app.peer.on('leave', ({ name }) => { app.left[name] = { host: app.peer.host, at: Date.now() } })
    },
    async check ({ anna, ben, chloe }) {
      for (const member of [ben, chloe]) {
        await member.until('all are linked', ({ peer }) => peer.wireCount >= 2)
        await member.run(app => { app.left = {} })
      }
      await anna.close()
      const closed = Date.now()
      for (const member of [ben, chloe]) {
        const { host, at } = await member.until('Anna leaves', ({ left }) => left.Anna)
        assert.ok(at - closed < REFUTE_MS, `${member.name} took ${at - closed} ms`)
        assert.ok([ben.address, chloe.address].includes(host), `the host of ${member.name} is ${host}`)
      }
    }
  },
  {
    name: 'authentication: users are proven, and a removed one is out',
    needs: ({ access, tracker }) => access.hasPasses && !tracker.isForeign,
    async check (room) {
      assert.deepEqual(await room.ben.run(({ peer }) => peer.members().map(({ user }) => user.id)), ['Chloe'])
      room.expected.push(/^error of Chloe: (removed|pass_failed|bad_token)/)
      await room.backend.remove(room.topic, 'Chloe')
      await room.ben.until('Chloe is off the list', ({ peer }) => peer.members().length === 0)
      await room.chloe.until('the removal arrives', ({ peer }) => peer.status().code === 'removed')
    }
  },
  {
    name: 'persistence: what is saved outlasts the room',
    start (app) { app.book = app.watch(app.peer.state('guest book', { keep: app.keep })) },
    async arrive ({ book, peer, name, ready }) {
      await ready(book)
      const found = Object.keys(book.toJSON())
      if (peer.canWrite) book.set(name, true)
      while (!book.saved) await new Promise(resolve => book.once('saved', resolve))
      return found
    },
    async check (room, seen) {
      if (room.isPrepared) assert.ok(seen.Ben.includes('Anna'))
      await room.ben.run(({ book }) => book.set('a last word', true))
      await Promise.all(room.members.map(member => member.close()))
      const dora = room.member('Dora', room.chloe.place)
      await dora.arrive()
      assert.deepEqual(dora.seen.get(this).filter(name => name !== 'Chloe').sort(), ['Anna', 'Ben', 'a last word'])
    }
  }
]
