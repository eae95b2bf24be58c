// A quiz. The teacher's link has the edit key, and the pupils' link the view key. So pupils can answer, and cannot change the question.
import { byId, trackers } from './place.js'

const { Easypeers } = await import('easypeers')
if (!location.hash) location.replace(`#quiz-${Math.random().toString(36).slice(2)}/${Easypeers.newKey()}`)
const [topic, key = ''] = location.hash.slice(1).split('/')
const peer = new Easypeers(topic, { trackers, key })
const quiz = peer.state('quiz', { keep: true })

byId('link').setAttribute('href', `#${topic}/${peer.viewKey}`)
byId('teacher').hidden = !peer.canWrite
byId('label').textContent = peer.canWrite ? 'Next question' : 'Your answer'

quiz.on('change', () => {
  byId('question').textContent = quiz.get('question')
  byId('answers').replaceChildren()
})
// The host is always a teacher, and no other member can read what is sent to it.
peer.handle('answer', (answer, { from }) => {
  byId('answers').append(Object.assign(document.createElement('li'), { textContent: `${Easypeers.nicknameOf(from).name}: ${answer}` }))
  return 'The teacher has your answer.'
})

byId('form').addEventListener('submit', async event => {
  event.preventDefault()
  const { value } = /** @type {HTMLInputElement} */ (byId('text'))
  if (peer.canWrite) return quiz.set('question', value)
  byId('status').textContent = String(await peer.request('host', 'answer', value).catch(({ code }) => `The teacher is not here (${code}).`))
})
