// The form in which the visitor writes a chat message, and chooses who gets it.
//
// A draft never reaches more people than it was written for: it stays with its receiver and its
// room. In doubt, the form sends nothing and says why.
import { byId, field, onSubmit, setText } from '../dom.js'
import { graph, labelOf, onChange, onJoin, roomId } from '../mesh.js'
import { showView } from '../panel.js'
import { MAX_TEXT_CHARS } from './store.js'

/** How the terminal program and other chats begin a direct message. */
const DIRECT_COMMAND = /^[\s\p{Cf}]*[/／](msg|dm|pm|w|whisper|tell|query)\s/iu

/**
 * Starts the form. Returns a function that chooses the member who gets the next messages.
 * @param {import('../map/map.js').MeshMap} map
 * @param {(text: string, to: string | null, toName: string) => void} send `to` is a peer address, or `null` for everybody
 */
export function startComposer (map, send) {
  const input = field('text')
  const hint = (/** @type {string} */ words) => setText(byId('compose-hint'), words)
  /** The peer address that gets the next message, or `null` for everybody. @type {string | null} */
  let receiver = null
  /** The receiver's name when it was chosen. */
  let label = ''
  /** The room that the draft is for, once the page has joined one. */
  let room = ''
  /** The drafts of rooms that the visitor has left. @type {Map<string, { text: string, receiver: string | null, label: string }>} */
  const drafts = new Map()

  function showReceiver () {
    const isHere = graph.nodes.has(receiver ?? '')
    setText(byId('to'), receiver ? `Only to ${label}${isHere ? '' : ', who has left'}` : 'To everybody')
    input.placeholder = receiver ? `Only ${label} can read this` : 'Say something'
    byId('compose').classList.toggle('direct', Boolean(receiver))
    byId('everybody').hidden = !receiver
  }

  /** @param {string | null} address */
  function choose (address) {
    if (receiver && receiver !== address && input.value.trim()) return hint(`This draft is only for ${label}. Send or delete it first.`)
    receiver = address
    label = address ? labelOf(address) : ''
    hint('')
    showReceiver()
    map.select(receiver)
  }

  /** Returns why this text must not be sent, or ''. @param {string} text */
  function objectionTo (text) {
    if (!room) return 'This page has not joined the room yet.'
    if (text.length > MAX_TEXT_CHARS) return `It has ${text.length} characters, and the limit is ${MAX_TEXT_CHARS}.`
    if (!receiver && DIRECT_COMMAND.test(text)) return 'This page has no commands, so everybody would read it. To write to one member, choose that member on the map.'
    return ''
  }

  onSubmit('compose', () => {
    const text = input.value.trim()
    const objection = text && objectionTo(text)
    hint(objection && `Not sent. ${objection}`)
    if (!text || objection) return
    input.value = ''
    send(text, receiver, label)
  })
  input.addEventListener('input', () => hint(''))
  byId('everybody').addEventListener('click', () => {
    choose(null)
    input.focus()
  })
  // The listener captures, so that it sees whether this key is meant to close a card.
  addEventListener('keydown', ({ key }) => {
    if (key === 'Escape' && receiver && !document.querySelector('details[open]')) choose(null)
  }, { capture: true })
  onChange(showReceiver)
  onJoin(() => {
    const left = room
    room = roomId()
    if (!left || left === room) return hint('')
    if (input.value) drafts.set(left, { text: input.value, receiver, label })
    const draft = drafts.get(room) ?? { text: '', receiver: null, label: '' }
    drafts.delete(room)
    hint(input.value && !draft.text ? 'Your draft stays in the room that you have left.' : '')
    input.value = draft.text
    receiver = draft.receiver
    label = draft.label
    showReceiver()
    map.select(receiver)
  })

  return (/** @type {string} */ address) => {
    choose(address)
    showView('chat')
    input.focus()
  }
}
