// A shopping list for users who log in. After the first login, it opens without a network, takes edits, and saves them when the
// network returns. If the session ends, the edits stay in the browser until the same user logs in again.
import { usePeer } from 'easypeers/react'
import { useProvider, useYjsValue } from 'easypeers/yjs/react'
import { useState } from 'react'
import { createRoot } from 'react-dom/client'
import { IndexeddbPersistence } from 'y-indexeddb'
import * as Y from 'yjs'

// Each user has a copy of their own, and all tabs follow a login or logout.
const { userId } = localStorage
const doc = new Y.Doc()
const copy = userId && new IndexeddbPersistence(`shopping ${userId}`, doc)
addEventListener('storage', () => localStorage.userId !== userId && location.reload())

/** @param {string} url @param {BodyInit} [body] */
async function post (url, body) {
  const response = await fetch(url, { method: 'POST', body, signal: AbortSignal.timeout(10_000) })
  if (!response.ok) throw Object.assign(new Error(await response.text()), { status: response.status })
  return response.text()
}

/** @param {FormData} form */
async function logIn (form) {
  localStorage.userId = await post('/login', new URLSearchParams({ name: String(form.get('name')), password: String(form.get('password')) }))
  location.reload()
}

/** Logging out needs the network, because it ends the session. @param {boolean | undefined} isSaved */
async function logOut (isSaved) {
  if (!isSaved && !confirm('Discard unsaved changes?')) return
  await post('/logout')
  delete localStorage.userId
  await copy.clearData()
  location.reload()
}

const Login = () => (
  <form action={form => logIn(form).catch(alert)}>
    <input name='name' placeholder='Name' /> <input name='password' type='password' placeholder='Password' /> <button>Log in</button>
  </form>
)

function List () {
  const [hasSession, setHasSession] = useState(true)

  /**
   * The peer calls this to log in and to renew its pass, so this is where we learn that the session has ended. Only the
   * answer 401 means that. After any other failure, the user goes on working offline.
   * @param {{ topic: string, address: string }} request
   */
  async function pass ({ topic, address }) {
    try {
      const text = await post('/pass', JSON.stringify({ topic, address }))
      setHasSession(true)
      return text
    } catch (/** @type {any} */ error) {
      if (error.status === 401) setHasSession(false)
      throw error
    }
  }

  // With `onLoginError`, the hook keeps trying to log in and does not throw.
  const peer = usePeer('shopping', { trackers: 'ws://localhost:3000', pass, onLoginError () {} })
  // One user's offline edits must not go out under another user's session.
  const isOwner = peer?.self.user?.id === userId
  // With `doc`, the provider uses our document, which we can show before there is a peer.
  const provider = useProvider(isOwner ? peer : null, 'list', { keep: true, doc })
  const list = doc.getArray('items')
  /** @type {string[]} */
  const items = useYjsValue(list) ?? []
  if (!hasSession || (peer && !isOwner)) return <Login />

  return (
    <>
      <form action={form => list.push([String(form.get('item'))])}><input name='item' placeholder='New item' required /></form>
      <ul>{items.map((item, at) => <li key={at}>{item}</li>)}</ul>
      <p role='status'>{provider?.saved ? 'Saved' : 'Only on this device'}</p>
      <button onClick={() => logOut(provider?.saved).catch(alert)}>Log out</button>
    </>
  )
}

createRoot(/** @type {HTMLElement} */ (document.querySelector('main'))).render(userId ? <List /> : <Login />)
