// A lobby that lists open games, and games whose host hands out the seats. A game leaves the list when it is full.
// A seat stays taken when its player leaves. To free it, let the host remove the address at the event `leave`.
import Easypeers from 'easypeers'

const trackers = 'ws://localhost:3000'
const SEATS = 2

/** Resolves to the game's peer, or to `null` if the game is full. @param {string} topic @param {string} name */
async function enterGame (topic, name) {
  const game = new Easypeers(topic, { trackers, name })
  const table = game.state('table')
  // The host hands out the seats one at a time, so two players cannot both get the last one.
  game.handle('sit', (_, { from }) => {
    const seats = table.update('seats', (seats = []) => seats.includes(from) || seats.length === SEATS ? seats : [...seats, from])
    return seats.includes(from)
  })
  await table.loaded
  if (await game.request('host', 'sit')) return game
  await game.close()
  return null
}

/** @param {Easypeers} lobby @param {string} title */
async function openGame (lobby, title) {
  const topic = `game ${crypto.getRandomValues(new Uint32Array(3)).join('-')}`
  // The first player always gets a seat.
  const game = /** @type {Easypeers} */ (await enterGame(topic, lobby.self.name))
  const table = game.state('table')
  const advertise = () => lobby.setProfile({ game: table.get('seats').length < SEATS ? { topic, title } : undefined })
  table.on('change', advertise)
  await advertise()
  return game
}

/** Any member can advertise anything, so this checks the shape. @param {Easypeers} lobby @returns {{ topic: string, title: string }[]} */
const openGames = lobby => lobby.members()
  .map(({ profile }) => /** @type {any} */ (profile.game))
  .filter(game => typeof game?.topic === 'string' && typeof game.title === 'string')

const anna = new Easypeers('chess lobby', { trackers, name: 'Anna' })
const annasGame = await openGame(anna, 'Blitz')

const ben = new Easypeers('chess lobby', { trackers, name: 'Ben' })
await ben.joined()
const [offer] = openGames(ben)
console.log('Ben finds', offer.title)

const updated = new Promise(resolve => ben.once('update', resolve))
const bensGame = await enterGame(offer.topic, 'Ben')
await updated
console.log('Open games now:', openGames(ben).length)
console.log('A third player gets', await enterGame(offer.topic, 'Chloe'))

await Promise.all([anna, ben, annasGame, bensGame].map(peer => peer?.close()))
