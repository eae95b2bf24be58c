// Small helpers for the DOM and for formatting text.

export const byId = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id))
export const field = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (byId(id))

/**
 * Makes an element. Strings among the children become text, never markup.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Partial<HTMLElementTagNameMap[Tag]>} [properties]
 * @param {...(Node | string)} children
 */
export function element (tag, properties, ...children) {
  const made = document.createElement(tag)
  Object.assign(made, properties)
  made.append(...children)
  return made
}

/** @param {string} text @param {() => unknown} onclick */
export const button = (text, onclick, className = '') => element('button', { type: 'button', className, onclick }, text)

/**
 * Writes only what has changed, because a screen reader announces every write to a live region.
 * @param {Node} node @param {string} text
 */
export function setText (node, text) {
  if (node.textContent !== text) node.textContent = text
}

/** @param {string} id of a form @param {() => void} act */
export function onSubmit (id, act) {
  byId(id).addEventListener('submit', event => {
    event.preventDefault()
    act()
  })
}

/** Matches when page.css uses its narrow layout. */
export const phone = matchMedia('(max-width: 46rem)')

/** @param {number} count @param {string} noun */
export const plural = (count, noun) => `${count} ${noun}${count === 1 ? '' : 's'}`

export const messageOf = (/** @type {unknown} */ error) => error instanceof Error ? error.message : String(error)

/**
 * Copies text to the clipboard. It has a fallback, because the clipboard API needs a secure context, which http://192.168.1.2 is not.
 * @param {string} text
 */
async function copy (text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text)
  const focused = /** @type {HTMLElement} */ (document.activeElement)
  const box = element('textarea', { value: text, className: 'unseen' })
  focused.after(box)
  box.select()
  const isCopied = document.execCommand('copy')
  focused.focus()
  box.remove()
  if (!isCopied) throw new Error('copying is not allowed')
}

/** Makes a button copy a text, and say so in its `span`. @param {HTMLElement} control @param {() => string} text */
export function makeCopyButton (control, text) {
  const [words] = control.getElementsByTagName('span')
  const label = words.textContent
  words.ariaLive = 'polite'
  control.addEventListener('click', async () => {
    const isCopied = await copy(text()).then(() => true, () => false)
    words.textContent = isCopied ? 'Copied' : 'Cannot copy'
    control.classList.toggle('good', isCopied)
    setTimeout(() => {
      words.textContent = label
      control.classList.remove('good')
    }, 1500)
  })
}

/**
 * Makes a list of tabs work by click and by arrow keys.
 * @param {HTMLElement} list @param {(tab: HTMLElement) => void} onChoice
 */
export function tabs (list, onChoice) {
  const all = () => [...list.getElementsByTagName('button')]
  list.addEventListener('click', ({ target }) => {
    const chosen = /** @type {Element} */ (target).closest('button')
    if (!chosen) return
    for (const tab of all()) Object.assign(tab, { ariaSelected: `${tab === chosen}`, tabIndex: tab === chosen ? 0 : -1 })
    onChoice(chosen)
  })
  list.addEventListener('keydown', ({ key, target }) => {
    const step = { ArrowRight: 1, ArrowLeft: -1 }[key]
    if (!step) return
    const next = all().at((all().findIndex(tab => tab === target) + step) % all().length)
    next?.click()
    next?.focus()
  })
}
