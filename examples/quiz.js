// A quiz. The teacher's link has the edit key, and the pupils' link the view key. So pupils can answer, and cannot change the question.
import { byId, trackers } from './place.js'

const { Easypeers } = await import('easypeers')
if (!location.hash) location.replace(`#quiz-${Math.random().toString(36).slice(2)}/${Easypeers.newKey()}`)
const [topic, key = ''] = location.hash.slice(1).split('/')
const input = /** @type {HTMLInputElement} */ (byId('text'))
const name = /** @type {HTMLInputElement} */ (byId('name'))

/** @param {import('easypeers').Easypeers} peer */
function start (peer) {
  const quiz = peer.state('quiz', { keep: true })

  byId('link').setAttribute('href', `#${topic}/${peer.viewKey}`)
  byId('teacher').hidden = !peer.canWrite
  byId('pupil').hidden = peer.canWrite
  byId('label').textContent = peer.canWrite ? 'Next question' : 'Your answer'
  name.placeholder = peer.self.name

  // Pupils can read a shared state, so the teacher's tab keeps the answers to itself. They survive a reload.
  const answersKey = () => `answers ${topic} ${quiz.get('question')}`
  /** @returns {string[]} */
  const answers = () => JSON.parse(sessionStorage.getItem(answersKey()) ?? '[]')
  const showAnswers = () => byId('answers').replaceChildren(...answers().map(textContent => Object.assign(document.createElement('li'), { textContent })))

  quiz.on('change', () => {
    byId('question').textContent = quiz.get('question')
    byId('status').textContent = ''
    showAnswers()
  })
  // The host is always a teacher, and no other member can read what is sent to it.
  peer.handle('answer', ({ name, answer }) => {
    sessionStorage.setItem(answersKey(), JSON.stringify([...answers(), `${name}: ${answer}`]))
    showAnswers()
    return 'The teacher has your answer.'
  })

  byId('form').addEventListener('submit', async event => {
    event.preventDefault()
    if (peer.canWrite) return quiz.set('question', input.value)
    const reply = peer.request('host', 'answer', { name: name.value || name.placeholder, answer: input.value }, { timeout: 5000 })
    byId('status').textContent = String(await reply.catch(({ code }) => `The teacher is not here (${code}).`))
  })
}

try {
  start(new Easypeers(topic, { trackers, key }))
} catch (error) {
  const { code, message } = /** @type {import('easypeers').EasypeersError} */ (error)
  byId('form').hidden = true
  byId('status').textContent = code === 'bad_key' ? 'This link is incomplete. Ask your teacher for the whole link.' : message
}
