// Shows the chat's messages in a bounded list, sorted by time. What others have written is inserted as text, never as markup.
import { button, byId, element, plural } from '../dom.js'
import { Easypeers } from '../load-library.js'
import { me } from '../mesh.js'
import { cleanName } from '../sanitise-names.js'
import { MAX_SHOWN_MESSAGES } from './store.js'

/** @typedef {import('./store.js').Entry} Entry */

/** The number of characters that are shown until the user presses "more". */
const PREVIEW_CHARS = 600

/**
 * Says whom a direct message is for. The tabs of a browser share their stored messages, but each tab is a member of its own.
 * @param {Entry} entry
 */
function receiverOf ({ from, to, toName }) {
  if (to === me.address) return 'only to you'
  if (!to) return 'direct message to this browser'
  return `only to ${cleanName(toName ?? '') || Easypeers.nicknameOf(to).name}${from === me.address ? '' : ', in another tab'}`
}

/**
 * Leaves out one copy of each direct message between two tabs of this browser, both of which have stored it.
 * @param {Entry[]} messages
 */
function withoutTwins (messages) {
  const areTwins = (/** @type {Entry} */ one, /** @type {Entry} */ other) =>
    other.direct && !other.mine !== !one.mine && other.from === one.from && other.to === one.to && other.text === one.text
  // The receiving tab shows the receiver's copy, and every other tab the author's.
  return messages.filter(entry => !entry.direct || !entry.mine === (entry.to === me.address) || !messages.some(other => areTwins(entry, other)))
}

/**
 * The line above a message: its author, and how and when it arrived.
 * @param {Entry} entry
 */
function headOf (entry) {
  const isMine = (entry.mine && !entry.direct) || entry.from === me.address
  const name = cleanName(entry.name ?? '')
  const nickname = Easypeers.nicknameOf(entry.from)
  const who = element('b', { className: 'person', title: entry.from }, isMine ? 'You' : name || nickname.name)
  who.style.setProperty('--person', nickname.colour)
  const facts = [
    // The nickname distinguishes people with the same name, and this tab from the same person's other tabs.
    (isMine ? entry.from !== me.address : name) && nickname.name,
    entry.direct && receiverOf(entry),
    entry.hops && plural(entry.hops, 'hop'),
    entry.ms !== undefined && `${entry.ms} ms`,
    entry.verified === false && 'not verified: anyone may have written this',
    entry.late && 'from before you joined',
    new Date(entry.time).toLocaleTimeString([], { hour: 'numeric', minute: '2-digit' })
  ]
  return element('p', { className: 'who' }, who, element('small', {}, facts.filter(Boolean).join(' · ')))
}

/** @param {Entry} entry */
function textOf ({ text, cut }) {
  const box = element('p', { className: 'text', dir: 'auto' }, text.slice(0, PREVIEW_CHARS))
  const unfold = () => { box.textContent = cut ? `${text} (${cut} more characters are not shown)` : text }
  if (text.length > PREVIEW_CHARS) box.append('… ', button('more', unfold, 'plain'))
  return box
}

/** Takes over the page's list element. It stays scrolled to the end unless the user scrolls up. */
export function createList () {
  const list = byId('messages')
  /** @type {WeakMap<Element, Entry>} */
  const entries = new WeakMap()
  let isAtEnd = true
  let liveRegionTimer = 0

  const keepAtEnd = () => { if (isAtEnd) list.scrollTop = list.scrollHeight }
  list.addEventListener('scroll', () => { isAtEnd = list.scrollHeight - list.scrollTop - list.clientHeight < 60 })
  // The box changes its size for a phone's keyboard, for example.
  new ResizeObserver(keepAtEnd).observe(list)

  /** @param {Element} item @param {number} time */
  function insert (item, time) {
    let before = list.lastElementChild
    while (before && (entries.get(before)?.time ?? 0) > time) before = before.previousElementSibling
    list.insertBefore(item, before ? before.nextSibling : list.firstChild)
  }

  /** @param {Entry} entry */
  function add (entry) {
    const item = element('li', { className: entry.direct ? 'direct' : '' }, headOf(entry), textOf(entry))
    if (entry.mark) item.append(element('p', { className: 'tick' }, entry.mark))
    entries.set(item, entry)
    insert(item, entry.time)
    while (list.children.length > MAX_SHOWN_MESSAGES) list.firstElementChild?.remove()
    byId('empty').hidden = true
    byId('clear').hidden = false
    keepAtEnd()
    return item
  }

  return {
    add,

    /** Adds a message that is being sent. Returns a function that shows the outcome. @param {Entry} entry */
    addOwn (entry) {
      isAtEnd = true
      const tick = add(entry).appendChild(element('p', { className: 'tick' }))
      return (/** @type {string} */ words) => {
        tick.textContent = words
        keepAtEnd()
      }
    },

    /** Shows these messages in place of all others. A screen reader does not read them out. @param {Entry[]} messages */
    reset (messages) {
      list.ariaLive = 'off'
      clearTimeout(liveRegionTimer)
      liveRegionTimer = window.setTimeout(() => { list.ariaLive = 'polite' }, 2000)
      list.replaceChildren()
      byId('empty').hidden = false
      isAtEnd = byId('clear').hidden = true
      withoutTwins(messages).forEach(add)
    },

    /**
     * Sets the name on those messages of an author that have none yet. Returns whether there were any.
     * @param {string} from
     * @param {string} name
     */
    name (from, name) {
      let isChanged = false
      for (const item of list.children) {
        const entry = entries.get(item)
        if (entry?.from !== from || entry.name) continue
        entry.name = name
        item.firstChild?.replaceWith(headOf(entry))
        isChanged = true
      }
      return isChanged
    }
  }
}
