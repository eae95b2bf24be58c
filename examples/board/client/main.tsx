// A board for a team. Names and roles come from `user`, which the backend has signed.
import { useChannel, useMembers, usePeer, useSharedMap, useStatus } from 'easypeers/react'
import { Component, StrictMode, useState, type PointerEvent, type PropsWithChildren } from 'react'
import { createRoot } from 'react-dom/client'

type Card = { text: string, column: number, created: number }
type Point = { x: number, y: number }
const COLUMNS = ['To do', 'Doing', 'Done']

async function post (route: string, body: object, session = '') {
  const response = await fetch(`/api/${route}`, { method: 'POST', headers: { authorization: session }, body: JSON.stringify(body) })
  if (!response.ok) throw new Error(await response.text())
  return response.text()
}

function Board ({ session }: { session: string }) {
  const peer = usePeer('team board', { trackers: import.meta.env.TRACKER_URL, pass: ({ address }) => post('pass', { address }, session) })
  const others = useMembers(peer)
  const { code, state } = useStatus(peer)
  const board = useSharedMap<Record<string, Card>>(peer, 'cards', { keep: true })
  const [cursors, setCursors] = useState<Record<string, Point>>({})
  const sendCursor = useChannel<Point>(peer, 'cursors', (point, { from }) => {
    if ([point?.x, point?.y].every(Number.isFinite)) setCursors(all => ({ ...all, [from]: point }))
  })

  const me = peer?.self.user
  if (code === 'removed') return <p role='alert'>You have been removed from this team.</p>
  if (!me || !board.loaded) return <p>{board.error?.message ?? 'Loading…'}</p>

  const cards = Object.entries(board.values).sort(([, a], [, b]) => a.created - b.created)
  const add = (form: FormData) => board.set(crypto.randomUUID(), { text: String(form.get('text')), column: 0, created: Date.now() })
  const move = (id: string, card: Card) => board.set(id, { ...card, column: (card.column + 1) % COLUMNS.length })
  const point = ({ clientX, clientY }: PointerEvent) => sendCursor({ x: clientX / innerWidth, y: clientY }, { latest: true }).catch(console.warn)

  return (
    <div onPointerMove={point}>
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
      {peer.canWrite && <form action={add}><input name='text' aria-label='New card' maxLength={200} required /><button>Add a card</button></form>}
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
  const [session, setSession] = useState('')
  if (session) return <Board session={session} />
  return Object.entries({ 1: 'Anna', 2: 'Ben', 3: 'Chloe' }).map(([userId, name]) =>
    <button key={userId} onClick={() => post('login', { userId }).then(setSession, alert)}>Log in as {name}</button>)
}

/** If the backend refuses the first pass, `usePeer` throws. The error's `cause` is what `post` has thrown. */
class ErrorBoundary extends Component<PropsWithChildren> {
  state = { message: '' }
  static getDerivedStateFromError = (error: Error) => ({ message: (error.cause instanceof Error ? error.cause : error).message })
  render () { return this.state.message ? <p role='alert'>{this.state.message}</p> : this.props.children }
}

createRoot(document.querySelector('main')!).render(<StrictMode><ErrorBoundary><App /></ErrorBoundary></StrictMode>)
