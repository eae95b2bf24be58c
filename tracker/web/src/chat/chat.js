// The demo page's chat. It uses plain messages instead of a channel, so that the terminal program
// can read them. Each message is shown once, however often it arrives. The messages of a room
// without a password or key are stored in this browser.
//
// A message goes to everybody, or *directly* to one chosen member. Its path is animated on the map
// of peers.
import { byId, field, messageOf, plural } from '../dom.js'
import { Easypeers } from '../load-library.js'
import { graph, me, onJoin } from '../mesh.js'
import { cleanName } from '../sanitise-names.js'
import { flag } from '../panel.js'
import { tab } from '../storage.js'
import { offerUndo, showToast } from '../toast.js'
import { startComposer } from './composer.js'
import { offerLegacyHistory } from './legacy-history.js'
import { createList } from './message-list.js'
import { readable } from './decode-text.js'
import { Order } from './order.js'
import { Conversation, MAX_TEXT_CHARS, keyOf, prepend, read } from './store.js'

/** @typedef {import('./store.js').Entry} Entry */

const shortened = (/** @type {string} */ text) => text.length <= MAX_TEXT_CHARS
  ? { text }
  : { text: `${text.slice(0, MAX_TEXT_CHARS)}…`, cut: text.length - MAX_TEXT_CHARS }

/** The name that a member gave itself, or ''. @param {import('easypeers').Member | undefined} member */
const chosenName = member => member && member.name !== Easypeers.nicknameOf(member.address).name ? cleanName(member.name) : ''

/** Describes the receipt of a direct message. */
const outcome = (/** @type {import('easypeers').Receipt} */ { result, hops = 0, rtt = 0 }) => ({
  delivered: `✓ delivered, ${plural(hops, 'hop')}, ${Math.round(rtt)} ms`,
  sent: '✓ sent. A peer of Easypeers 1 sends no receipts',
  timeout: '✗ no receipt in time. It may have arrived',
  unreachable: '✗ not delivered: this peer is unreachable'
})[result]

/** Returns a function that adds one to the unread count in the title while the tab is hidden. */
function createUnread () {
  const { title } = document
  let count = 0
  document.addEventListener('visibilitychange', () => {
    if (document.hidden) return
    count = 0
    document.title = title
  })
  return () => { if (document.hidden) document.title = `(${++count}) ${title}` }
}

/**
 * Starts the chat. Returns a function that chooses the member who gets the next messages.
 * @param {import('../map/map.js').MeshMap} map
 */
export function startChat (map) {
  const list = createList()
  const countUnread = createUnread()
  const input = field('text')
  let conversation = new Conversation(null)
  /** It is missing until the page has joined a room. @type {Order} */
  let order
  /** Own messages whose outcome is not known yet. @type {Map<Entry, Conversation>} */
  const pending = new Map()
  /**
   * The names that members have chosen, by peer address.
   * @type {Map<string, string>}
   */
  const names = new Map()

  /** @param {import('easypeers').Message} message */
  function receive ({ id, from, message, data, binary, time, hops, direct, verified }) {
    if (conversation.knows(id)) return
    const text = binary ? readable(data) ?? plural(data.length, 'byte') : message
    /** @type {Entry} */
    const entry = { id, from, name: names.get(from), hops, direct, verified, time, ...shortened(text), ...direct && { to: me.address } }
    order.place(entry, time)
    list.add(entry)
    conversation.keep(entry)
    countUnread()
    flag('chat')
    if (!entry.late) map.flow([[...graph.paths.get(from) ?? [from]].reverse()])
  }

  /** @param {string} text @param {string | null} to @param {string} toName */
  async function send (text, to, toName) {
    const [sentIn, time] = [conversation, order.next()]
    // A direct message is never replayed, so a made-up id is enough. A broadcast gets its real id below.
    /** @type {Entry} */
    const entry = { id: `${me.address} ${Math.random()}`, mine: true, from: me.address, time, direct: Boolean(to), text, ...to && { to, toName } }
    const showOutcome = list.addOwn(entry)
    showOutcome('on its way')
    map.flow(to ? [graph.paths.get(to) ?? [me.address]] : [...graph.paths.values()])
    pending.set(entry, sentIn)
    try {
      if (to) {
        entry.mark = outcome(await me.send(to, text))
      } else {
        const id = await me.send(text)
        if (!sentIn.knows(entry.id)) entry.id = id
        entry.mark = '✓ sent'
      }
    } catch (error) {
      entry.mark = `✗ not sent: ${messageOf(error)}`
    }
    pending.delete(entry)
    showOutcome(entry.mark)
    sentIn.keep(entry)
  }

  function storeBeforeLeaving () {
    for (const [entry, sentIn] of pending) sentIn.keep(Object.assign(entry, { mark: '✗ not confirmed before the page was left. It may have arrived' }))
    conversation.store()
  }

  /**
   * Records a member's name, and adds it to messages that arrived before the name did.
   * @param {import('easypeers').Member} member
   */
  function learnName (member) {
    const name = chosenName(member)
    if (name === names.get(member.address)) return
    names.set(member.address, name)
    if (name && list.name(member.address, name)) conversation.storeSoon()
  }

  /** Imports the messages of the page's first version. @param {string} topic @param {import('./legacy-history.js').Entry[]} earlier */
  function restore (topic, earlier) {
    conversation.store()
    const entries = earlier.map((entry, at) => ({ ...entry, id: `earlier ${entry.time} ${at}`, from: entry.from ?? me.address, name: cleanName(entry.name ?? '') }))
    if (!prepend(topic, entries)) return false
    if (topic === tab.topic) entries.forEach(list.add)
    return true
  }

  function clear () {
    const clearedIn = conversation
    const messages = conversation.clear()
    list.reset([])
    input.focus()
    offerUndo('The messages are deleted from this browser.', () => {
      clearedIn.restore(messages)
      if (clearedIn === conversation) list.reset(conversation.messages)
      showToast('The messages are back.')
    })
  }

  onJoin(peer => {
    if (!order) offerLegacyHistory(byId('earlier'), restore, () => input.focus())
    if (!byId('earlier').hidden) flag('chat')
    conversation.store()
    conversation = new Conversation(tab.password || me.viewKey ? null : tab.topic)
    order = new Order(peer, conversation.messages)
    names.clear()
    list.reset(conversation.messages)
    peer.on('message', receive).on('join', learnName).on('update', learnName).on('leave', ({ address }) => names.delete(address))
  })
  byId('clear').addEventListener('click', clear)
  addEventListener('pagehide', storeBeforeLeaving)
  addEventListener('storage', ({ key }) => {
    if (conversation.topic === null || key !== keyOf(conversation.topic) || read(conversation.topic).messages.length) return
    // Another tab has cleared the conversation.
    conversation.messages = []
    list.reset([])
  })

  return startComposer(map, send)
}
