// A board for a class. Names and roles come from `user`, which the backend has signed.
import type { Easypeers } from 'easypeers'
import { useMembers, usePeer, usePresence, useSharedMap, useSharedState, useStatus } from 'easypeers/react'
import { StrictMode, useEffect, useState, type PointerEvent } from 'react'
import { createRoot } from 'react-dom/client'

type Point = { left: number, top: number }
type Drag = Point & { id: string }

// Each tab has its own session, so that you can try several users in one browser. A real login would use an HttpOnly cookie.
async function post (route: string, body = {}, signal?: AbortSignal) {
  const response = await fetch(`/api/${route}`, { method: 'POST', headers: { authorization: sessionStorage.session ?? '' }, body: JSON.stringify(body), signal })
  if (!response.ok) throw Object.assign(new Error(await response.text()), { status: response.status })
  return response.text()
}

function Board ({ peer }: { peer: Easypeers }) {
  const members = useMembers(peer)
  const notes = useSharedMap<Record<string, Point & { text: string }>>(peer, 'notes', { keep: true })
  const likes = useSharedMap<Record<string, number>>(peer, 'likes', { keep: true })
  const [cursors, setCursor] = usePresence<Point & { drag?: Drag }>(peer, 'cursor')
  // A note that is being dragged travels with its cursor. Only the place where it is dropped is saved.
  const [drag, setDrag] = useState<Drag>()
  const drags = [drag, ...Object.values(cursors).map(cursor => cursor.drag)]
  const [grip, setGrip] = useState({ x: 0, y: 0 })

  function move (event: PointerEvent, isHolding = true) {
    const board = event.currentTarget.getBoundingClientRect()
    const next = drag && isHolding ? { id: drag.id, left: Math.max(0, event.pageX - grip.x), top: Math.max(0, event.pageY - grip.y) } : undefined
    if (drag && !isHolding) notes.update(drag.id, note => note && { ...note, left: drag.left, top: drag.top })
    setDrag(next)
    setCursor({ left: event.clientX - board.left, top: event.clientY - board.top, drag: next })
  }
  function grab (event: PointerEvent, id: string, { left, top }: Point) {
    event.currentTarget.setPointerCapture(event.pointerId)
    setGrip({ x: event.pageX - left, y: event.pageY - top })
    setDrag({ id, left, top })
  }
  const add = (form: FormData) => notes.set(crypto.randomUUID(), { text: String(form.get('text')), left: 600 * Math.random(), top: 300 * Math.random() })

  return <>
    <form action={add}><input name='text' aria-label='New note' maxLength={200} required /><button>Add a note</button></form>
    <p role='status'>{notes.error?.message ?? (!notes.loaded ? 'Loading…' : notes.saved && likes.saved ? 'Saved' : 'Saving…')}</p>
    <section onPointerMove={move} onLostPointerCapture={event => move(event, false)} onPointerLeave={() => setCursor(null)}>
      {Object.entries(notes.values).map(([id, note]) => {
        const { left, top } = drags.find(drag => drag?.id === id) ?? note
        return <article key={id} style={{ left, top }}>
          <p onPointerDown={event => grab(event, id, note)}>{note.text}</p>
          <button onClick={() => likes.increment(id)}>♥ {likes.values[id] ?? 0}</button>
          <button onClick={() => [notes, likes].forEach(map => map.delete(id))}>Delete</button>
        </article>
      })}
      {members.map(({ address, user }) => cursors[address] && <mark key={address} style={{ left: cursors[address].left, top: cursors[address].top }}>{user?.name}</mark>)}
    </section>
  </>
}

function Header ({ peer }: { peer: Easypeers }) {
  const [members, { state }, isTeacher] = [useMembers(peer), useStatus(peer), peer.self.user?.isTeacher]
  const [deadline, setDeadline] = useSharedState(peer, 'deadline', 0, { keep: true })
  const [now, setNow] = useState(peer.now())
  useEffect(() => {
    const timer = setInterval(() => setNow(peer.now()), 100)
    return () => clearInterval(timer)
  }, [peer])
  const [door, setDoor] = useState('open')
  const ask = (route: string, body?: object) => post(route, body).then(setDoor, alert)
  useEffect(() => { if (isTeacher) ask('door') }, [isTeacher])

  return <header>
    <b role='timer'>{deadline > now ? `${Math.round((deadline - now) / 1000)} s left` : deadline ? 'Time is up' : 'No countdown'}</b>
    {isTeacher && <button onClick={() => setDeadline(peer.now() + 60_000)}>Start a minute</button>}
    {isTeacher && <button onClick={() => ask(door === 'open' ? 'lock' : 'unlock')}>{door === 'open' ? 'Lock' : 'Unlock'} the room</button>}
    <span>You are {peer.self.user?.name}{state === 'offline' && ', and offline'}.</span>
    {members.map(({ address, user }) => <li key={address}>{user?.name} {isTeacher && <button onClick={() => ask('kick', { userId: user?.id })}>Kick</button>}</li>)}
  </header>
}

function App () {
  const [session, setSession] = useState<string>(sessionStorage.session ?? '')
  const [notice, setNotice] = useState('')
  const peer = usePeer(session ? 'workshop' : null, {
    trackers: import.meta.env.TRACKER_URL,
    onLoginError: console.warn,
    pass: ({ address, signal }) => post('pass', { address }, signal).catch(error => {
      // These two answers are final. After any other failure, the peer asks again.
      if ([401, 403].includes(error.status)) setSession(sessionStorage.session = '')
      setNotice(error.message)
      throw error
    })
  })
  const logIn = (form: FormData) => post('login', Object.fromEntries(form)).then(text => {
    setSession(sessionStorage.session = text)
    setNotice('')
  }, error => setNotice(error.message))

  if (session) return peer ? <><Header peer={peer} /><Board peer={peer} /></> : <p>{notice || 'Loading…'}</p>
  return <form action={logIn}>
    <label>Your name <input name='name' maxLength={30} required /></label>
    <label>Code, if you are the teacher <input name='code' type='password' /></label>
    <button>Join</button><p role='alert'>{notice}</p>
  </form>
}

createRoot(document.querySelector('main')!).render(<StrictMode><App /></StrictMode>)
