// A board for a team. Names and roles come from `user`, which the backend has signed.
import type { Easypeers } from 'easypeers'
import { useChannel, useMembers, usePeer, useSharedMap, useStatus } from 'easypeers/react'
import { Component, StrictMode, useEffect, useState, type PointerEvent, type PropsWithChildren } from 'react'
import { createRoot } from 'react-dom/client'

type Card = { text: string, column: number, created: number }
type Point = { x: number, y: number }
const COLUMNS = ['To do', 'Doing', 'Done']

async function post (route: string, body: object, session = '', signal?: AbortSignal) {
  const response = await fetch(`/api/${route}`, { method: 'POST', headers: { authorization: session }, body: JSON.stringify(body), signal })
  if (!response.ok) throw Object.assign(new Error(await response.text()), { status: response.status })
  return response.text()
}

/** `onEnd` unmounts the board, which closes its peer. */
function Board ({ session, onEnd }: { session: string, onEnd: (notice: string) => void }) {
  const peer: Easypeers | null = usePeer('team board', {
    trackers: import.meta.env.TRACKER_URL,
    pass: ({ address, signal }) => post('pass', { address }, session, signal).catch(error => {
      // These two answers are final. After any other failure, the peer asks again.
      if ([401, 403].includes(error.status)) onEnd(peer?.saved === false ? `${error.message} Your last changes were not saved.` : error.message)
      throw error
    })
  })
  const others = useMembers(peer)
  const { state } = useStatus(peer)
  const board = useSharedMap<Record<string, Card>>(peer, 'cards', { keep: true })
  const [cursors, setCursors] = useState<Record<string, Point>>({})
  const sendCursor = useChannel<Point>(peer, 'cursors', (point, { from }) => {
    if ([point?.x, point?.y].every(Number.isFinite)) setCursors(all => ({ ...all, [from]: point }))
  })

  useEffect(() => {
    const warn = (event: Event) => { if (peer?.saved === false) event.preventDefault() }
    addEventListener('beforeunload', warn)
    return () => removeEventListener('beforeunload', warn)
  }, [peer])

  async function logOut () {
    if (peer?.saved === false && !confirm('Your last changes are not saved yet. Log out anyway?')) return
    // Closing comes first, because saving needs a valid pass.
    await peer?.close()
    onEnd(await post('logout', {}, session).catch(() => 'The server has not confirmed the logout.'))
  }

  const me = peer?.self.user
  if (!me || !board.loaded) return <p>{board.error?.message ?? 'Loading…'}</p>

  const cards = Object.entries(board.values).sort(([, a], [, b]) => a.created - b.created)
  const add = (form: FormData) => board.set(crypto.randomUUID(), { text: String(form.get('text')).trim(), column: 0, created: Date.now() })
  const move = (id: string, card: Card) => board.set(id, { ...card, column: (card.column + 1) % COLUMNS.length })
  const point = ({ clientX, clientY }: PointerEvent) => sendCursor({ x: clientX / innerWidth, y: clientY }, { latest: true }).catch(console.warn)

  return (
    <div onPointerMove={point}>
      <button className='logout' onClick={logOut}>Log out</button>
      <p role='status'>You are {me.name} ({me.role}). {state === 'offline' ? 'Offline.' : board.error?.message ?? (board.saved ? 'Saved.' : 'Saving…')}</p>
      <ul aria-label='Also here'>
        {others.map(({ address, user }) => user && (
          <li key={address}>
            {user.name} ({user.role}){' '}
            {me.role === 'admin' && user.id !== me.id && <button onClick={() => post('remove', { userId: user.id }, session).catch(alert)}>Remove</button>}
            {cursors[address] && <mark style={{ left: `${100 * cursors[address].x}%`, top: cursors[address].y }}>{user.name}</mark>}
          </li>
        ))}
      </ul>
      {peer.canWrite && (
        <form action={add}>
          <input name='text' aria-label='New card' maxLength={200} required pattern='.*\S.*' title='A card needs some text.' />
          <button>Add a card</button>
        </form>
      )}
      <div className='columns'>
        {COLUMNS.map((title, column) => (
          <section key={title} aria-label={title}>
            <h2>{title}</h2>
            {cards.filter(([, card]) => card.column === column).map(([id, card]) => (
              <article key={id}>
                <p>{card.text}</p>
                {peer.canWrite && <p><button onClick={() => move(id, card)}>Move</button><button onClick={() => board.delete(id)}>Delete</button></p>}
              </article>
            ))}
          </section>
        ))}
      </div>
    </div>
  )
}

function App () {
  // Each tab has its own session, so that you can try several users in one browser. A real login would use an HttpOnly cookie.
  const [{ session, notice }, setLogin] = useState({ session: sessionStorage.getItem('session') ?? '', notice: '' })
  useEffect(() => sessionStorage.setItem('session', session), [session])
  const logIn = (userId: string) => post('login', { userId }).then(session => setLogin({ session, notice: '' }), alert)

  // A board that is still closing must not end the next user's session.
  const end = (notice: string) => setLogin(now => now.session === session ? { session: '', notice } : now)
  if (session) return <ErrorBoundary key={session}><Board session={session} onEnd={end} /></ErrorBoundary>
  return (
    <>
      {notice && <p role='alert'>{notice}</p>}
      {Object.entries({ 1: 'Anna', 2: 'Ben', 3: 'Chloe' }).map(([id, name]) => <button key={id} onClick={() => logIn(id)}>Log in as {name}</button>)}
    </>
  )
}

/** If the first pass cannot be fetched, `usePeer` throws. The error's `cause` is what `post` has thrown. */
class ErrorBoundary extends Component<PropsWithChildren> {
  state = { message: '' }
  static getDerivedStateFromError = (error: Error) => ({ message: (error.cause instanceof Error ? error.cause : error).message })
  render () { return this.state.message ? <p role='alert'>{this.state.message}</p> : this.props.children }
}

createRoot(document.querySelector('main')!).render(<StrictMode><App /></StrictMode>)
