// The demo page's "Use it" card, which shows example code for the view that is open: Chat, Notes or
// Files.
import { byId, makeCopyButton, element, tabs } from './dom.js'
import { onJoin } from './mesh.js'
import { onNotesFound } from './notes/notes.js'
import { onView, view } from './panel.js'
import { home, keyOf, topicOf, tracker } from './urls.js'
import { snippets } from './snippets.js'
import { tab } from './storage.js'

const TITLES = { chat: 'This chat', notes: 'These notes', files: 'Sending files' }
/** Comments, strings, and the keywords that the snippets have. */
const TOKENS = /((?<!\S)(?:\/\/|#) .*|'[^'\n]*'|"(?:[^"\\\n]|\\.)*"|\b(?:async|await|const|from(?= ')|if|import|let|new|use|while)\b)/

/**
 * Highlights code. `split` puts the matches of `TOKENS` at the odd indexes.
 * @param {string} code
 */
const coloured = code => code.split(TOKENS).map((part, at) =>
  at % 2 ? element('span', { className: /^[/#]/.test(part) ? 'comment' : /^['"]/.test(part) ? 'string' : 'keyword' }, part) : part)

export function startSnippetCard () {
  let chosen = ''
  let notes = { name: 'notes', keep: false }
  const all = () => snippets[view]({ tracker, home, topic: topicOf(), secret: keyOf() ? 'key' : tab.password && 'password', notes })
  const showCode = () => byId('snippet-code').replaceChildren(...coloured(all()[chosen]))

  function show () {
    const names = Object.keys(all())
    if (!names.includes(chosen)) chosen = names[0]
    byId('use-title').textContent = `${TITLES[view]}, in your own code`
    byId('tabs').replaceChildren(...names.map(name =>
      element('button', { type: 'button', role: 'tab', ariaSelected: `${name === chosen}`, tabIndex: name === chosen ? 0 : -1 }, name)))
    showCode()
  }

  tabs(byId('tabs'), ({ textContent }) => {
    chosen = textContent
    showCode()
  })
  makeCopyButton(byId('copy-snippet'), () => all()[chosen])
  byId('ws-url').textContent = tracker
  onView(show)
  onNotesFound(found => {
    notes = found
    showCode()
  })
  onJoin(show)
  show()
}
