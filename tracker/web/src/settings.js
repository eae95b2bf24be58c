// The demo page's settings forms: one for the topic (the room's name), and one for the visitor's
// name, the password and the number of connections.
import { byId, field, onSubmit, setText } from './dom.js'
import { Easypeers } from './load-library.js'
import { extras, isLocked, join, key, maxPeers, me, onChange, onJoin, onLock } from './mesh.js'
import { DEFAULT_TOPIC, fragmentOf, isProtected, keyOf, topicOf } from './urls.js'
import { cleanName } from './sanitise-names.js'
import { prefer, preferences, tab } from './storage.js'

/** Applies the form. A new password leads to another room, so the page then joins again. */
function apply () {
  prefer({ name: field('name').value.trim(), maxPeers: Number(field('max-peers').value) })
  byId('applied').textContent = 'Settings applied.'
  if (tab.password !== field('password').value && keyOf() === undefined) return join(field('password').value)
  if (!me) return
  for (const peer of [me, ...extras.filter(({ isDemo }) => !isDemo).map(({ peer }) => peer)]) peer.maxPeers = maxPeers()
  // The call fails only if the peer is closed, and the next peer starts with this name.
  me.setProfile({ name: preferences.name || Easypeers.nicknameOf(me.address).name }).catch(() => {})
}

export function startSettings () {
  const offerJoin = () => { byId('join').hidden = field('topic').value === topicOf() }
  field('topic').value = topicOf()
  field('name').value = preferences.name
  field('password').value = tab.password
  if (isProtected()) byId('privacy').textContent = 'This room needs a password.'
  field('max-peers').value = `${maxPeers()}`

  byId('topic').addEventListener('input', offerJoin)
  onSubmit('topic-form', () => {
    const topic = field('topic').value.trim() || DEFAULT_TOPIC
    // A password that was typed first, even without "Apply", is probably meant for this room.
    if (topic !== topicOf()) location.hash = fragmentOf(topic, { hasPassword: !isLocked && field('password').value !== '' })
  })
  byId('settings-form').addEventListener('input', () => { byId('applied').textContent = '' })
  onSubmit('settings-form', apply)
  onLock(() => {
    field('topic').value = tab.topic
    offerJoin()
  })
  onJoin(({ address }) => {
    field('topic').value = tab.topic
    offerJoin()
    Object.assign(field('password'), { value: tab.password, disabled: !!key, placeholder: key ? 'none: the link has a key' : 'none' })
    // Without a key or password, the room is not called encrypted, because the tracker's operator
    // could join like anybody else.
    byId('privacy').textContent = key || tab.password
      ? `This room is end-to-end encrypted with its ${key ? 'key' : 'password'}.`
      : "Anyone who knows this room's name can join."
    field('name').placeholder = Easypeers.nicknameOf(address).name
    byId('address').textContent = address
  })
  onChange(() => {
    byId('self').hidden = false
    setText(byId('own-name'), cleanName(me.self.name) || Easypeers.nicknameOf(me.address).name)
  })
}
