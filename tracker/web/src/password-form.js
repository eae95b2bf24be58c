// The form that asks for a room's password. It takes the place of the room while the page has not
// joined it, and lies on the map while the other members refuse this page's password.
import { byId, field, onSubmit, setText } from './dom.js'
import { isLocked, join, key, me, onChange, onJoin, onLock } from './mesh.js'
import { tab } from './storage.js'

export function startPasswordForm () {
  const form = byId('unlock')
  const input = field('unlock-password')

  /** @param {string} question hides the form if it is empty */
  function show (question) {
    setText(byId('unlock-question'), question)
    form.hidden = !question
    byId('unlock-open').hidden = !isLocked
    document.body.classList.toggle('locked', isLocked)
  }

  onLock(() => {
    show(`Enter the password of the room “${tab.topic}”.`)
    input.value = ''
    input.focus()
  })
  onJoin(() => {
    show('')
    input.value = ''
  })
  onChange(() => {
    if (key || me.status().code !== 'password_mismatch') return show('')
    // Both sides of a refused link get this status, so the page cannot tell who has mistyped.
    show(tab.password ? 'Wrong password, unless the others in this room have mistyped theirs.' : 'The others in this room use a password.')
  })
  onSubmit('unlock', () => join(input.value))
  byId('unlock-open').addEventListener('click', () => join(''))
}
