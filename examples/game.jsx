// Noughts and crosses. The host checks each move, so two moves at once cannot both count. Every member has the board and the
// handler, so the game goes on when the host leaves.
import { useHost, useMembers, usePeer, useSharedState } from 'easypeers/react'
import { StrictMode, useEffect, useState } from 'react'
import { createRoot } from 'react-dom/client'
import { byId, topicOf, trackers } from './place.js'

/** @typedef {{ squares: string[], turn: string, last: string | null }} Position */

/** @type {Position} */
const NEW = { squares: Array(9).fill(''), turn: 'X', last: null }
const LINES = ['012', '345', '678', '036', '147', '258', '048', '246']
/** @param {Position} game */
const winnerOf = ({ squares }) => ['X', 'O'].find(mark => LINES.some(line => [...line].every(at => squares[Number(at)] === mark)))

/** The game after a move. Anybody may play, but not twice in a row. @param {Position} game @param {number} square @param {string} player */
function play (game, square, player) {
  if (winnerOf(game)) throw new Error('the game is over')
  if (game.last === player) throw new Error('it is not your turn')
  if (!Number.isInteger(square) || game.squares[square] !== '') throw new Error('that square is taken')
  return { squares: game.squares.with(square, game.turn), turn: game.turn === 'X' ? 'O' : 'X', last: player }
}

function Game () {
  const peer = usePeer(topicOf('game'), { trackers })
  const members = useMembers(peer)
  const host = useHost(peer)
  const [game, setGame] = useSharedState(peer, 'game', NEW)
  const [refusal, setRefusal] = useState('')
  useEffect(() => peer?.handle('move', (square, { from }) => setGame(game => play(game, square, from))), [peer, setGame])
  /** @param {number} square */
  const move = square => peer?.request('host', 'move', square).then(() => setRefusal(''), error => setRefusal(error.message))

  if (!host) return <p id='here'>Joining…</p>
  const winner = winnerOf(game)
  return (
    <>
      <p id='here'>{members.length + 1} here. {peer?.isHost ? 'You are' : `${members.find(one => one.address === host)?.name} is`} the host.</p>
      <p role='status'>{winner ? `${winner} has won.` : game.squares.includes('') ? `${game.turn} is next.` : 'It is a draw.'}</p>
      <div className='board'>
        {game.squares.map((mark, at) => <button key={at} aria-label={`Square ${at + 1}: ${mark || 'free'}`} onClick={() => move(at)}>{mark}</button>)}
      </div>
      <button onClick={() => setGame(NEW)}>New game</button>
      <p role='alert'>{refusal}</p>
    </>
  )
}

createRoot(byId('game')).render(<StrictMode><Game /></StrictMode>)
