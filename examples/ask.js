// Asks the Rust service of peer/easypeers/examples/service.rs. Any member can claim a name, so a real application would know the
// service's address.
import { byId, topicOf, trackers } from './place.js'

const joining = import('easypeers').then(({ Easypeers }) => new Easypeers(topicOf('service'), { trackers }))

/** @param {number[]} numbers */
async function ask (numbers) {
  const peer = await joining
  const service = peer.members().find(({ name }) => name === 'adder')
  if (!service) return 'The service is not here.'
  try {
    return `The sum is ${await peer.request(service.address, 'sum', numbers, { timeout: 10_000 })}.`
  } catch (error) {
    const { code, message } = /** @type {Error & { code: string }} */ (error)
    return `${code}: ${message}`
  }
}

byId('form').addEventListener('submit', async event => {
  event.preventDefault()
  const { value } = /** @type {HTMLInputElement} */ (byId('numbers'))
  byId('answer').textContent = await ask(value.trim().split(/\s+/).map(Number))
})
