// The page of the admin address. It shows the tracker's JSON lists as tables. Clients choose some of these
// texts, so every cell is set as text and never as markup.

/** @typedef {Record<string, any>} Row */
/** @typedef {{ key: string, title: string, kind: string, show: (value: any, row: Row) => string }} Column */

const REFRESH_MS = 5000
const ANSWER_TIMEOUT_MS = 4000
/** Listing documents makes the store look at all of them. */
const DOCUMENTS_REFRESH_MS = 60_000
const DOCUMENTS_TIMEOUT_MS = 30_000

/** @param {number} count */
function size (count) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(count, 1)) / 10))
  return power === 0 ? `${count} B` : `${(count / 1024 ** power).toFixed(1)} ${'KMGT'[power - 1]}iB`
}

/** @param {string} kind the class of its cells @param {Column['show']} show */
const column = (kind, show) => (/** @type {string} */ key, /** @type {string} */ title) => ({ key, title, kind, show })
const name = column('name', value => value ?? '–')
const count = column('number', value => value.toLocaleString())
const bytes = column('number', size)
const time = column('time', seconds => new Date(seconds * 1000).toLocaleString([], { dateStyle: 'short', timeStyle: 'medium' }))
const origin = column('name', value => value ?? 'none (programs, and loads of pages and their files)')
const reason = column('words', (value, { message, setting }) => `${message} (${setting ?? value})`)

/** The columns by which the tracker can sort a list. */
const USAGE = [
  count('connections', 'WebSockets'), count('refusals', 'Refusals'), bytes('signalling_bytes', 'Signalling'), bytes('relayed_bytes', 'Relayed'),
  count('requests', 'Requests'), bytes('http_bytes', 'HTTP'), bytes('stored_bytes', 'Written to store')
]

/** The columns of each list, by its route. @type {Record<string, Column[]>} */
const LISTS = {
  addresses: [name('address', 'Address'), ...USAGE],
  origins: [origin('origin', 'Origin'), ...USAGE],
  refusals: [time('time', 'Time'), name('address', 'Address'), name('origin', 'Origin'), name('infohash', 'Infohash'), reason('reason', 'Reason'), count('count', 'Times')],
  rooms: [name('name', 'Name'), column('', String)('protocol', 'Protocol'), count('clients', 'Clients')],
  swarms: [name('infohash', 'Infohash'), count('complete', 'Seeders'), count('incomplete', 'Leechers')],
  relay: [name('address', 'Address'), count('allocations', 'Allocations'), bytes('relayed_bytes', 'Relayed')],
  documents: [name('id', 'Id'), name('infohash', 'Infohash'), count('records', 'Records'), bytes('bytes', 'Size'), time('last_used', 'Last used')]
}

const byId = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (document.getElementById(id))

/** @param {string} tag @param {object} properties @param {...(Node | string)} children */
function element (tag, properties, ...children) {
  const made = Object.assign(document.createElement(tag), properties)
  made.append(...children)
  return made
}

/** Adds a list's table to its section. Returns a function that loads the rows. @param {string} route */
function createTable (route) {
  const columns = LISTS[route]
  let order = USAGE[0]
  let shown = ''
  let loadedAt = -Infinity
  const markOrder = () => heads.forEach((head, at) => { head.ariaSort = columns[at] === order ? 'descending' : null })
  const heads = columns.map(column => {
    const onclick = () => {
      order = column
      markOrder()
      refresh()
    }
    const title = USAGE.includes(column) ? element('button', { className: 'plain', onclick }, column.title) : column.title
    return element('th', { scope: 'col', className: column.kind === 'number' ? 'number' : '' }, title)
  })
  markOrder()
  const body = element('tbody', {})
  const table = element('table', {}, element('thead', {}, element('tr', {}, ...heads)), body)
  byId(route).append(element('div', { className: 'scroll', tabIndex: 0 }, table))

  /** @param {Row} row */
  const cells = row => columns.map(({ key, kind, show }) => element('td', { className: kind }, show(row[key], row)))

  return async (/** @type {boolean} */ isAsked) => {
    if (route === 'documents' && !isAsked && performance.now() < loadedAt + DOCUMENTS_REFRESH_MS) return
    const by = columns.includes(order) ? `&by=${order.key}` : ''
    const signal = AbortSignal.timeout(route === 'documents' ? DOCUMENTS_TIMEOUT_MS : ANSWER_TIMEOUT_MS)
    const response = await fetch(`${route}?top=${byId('top').value}${by}`, { cache: 'no-store', signal })
    const text = await response.text()
    if (!response.ok) throw new Error(text)
    loadedAt = performance.now()
    if (text === shown) return
    shown = text
    const rows = JSON.parse(text).map((/** @type {Row} */ row) => element('tr', {}, ...cells(row)))
    const none = element('tr', {}, element('td', { className: 'soft', colSpan: columns.length }, 'There are none.'))
    body.replaceChildren(...rows.length ? rows : [none])
  }
}

for (const id of document.body.dataset.shown?.split(' ').filter(Boolean) ?? []) byId(id).hidden = false
const tables = Object.keys(LISTS).filter(route => !byId(route).hidden).map(route => ({ route, load: createTable(route) }))

/** A proxy in front of a tracker that is down answers with an error of its own. */
const isAlive = () => fetch('healthz', { cache: 'no-store', signal: AbortSignal.timeout(ANSWER_TIMEOUT_MS) }).then(({ ok }) => ok, () => false)

/** Loads one list after the other, because the admin address serves only a few sockets at once. @param {boolean} isAsked */
async function loadAll (isAsked) {
  const failures = []
  let isAnswering = await isAlive()
  for (const { route, load } of tables) {
    if (!isAnswering) break
    try {
      await load(isAsked)
    } catch (error) {
      failures.push(`Cannot load /${route}, so that list is out of date: ${/** @type {Error} */ (error).message}`)
      isAnswering = await isAlive()
    }
  }
  const words = isAnswering ? failures.join(' ') : 'The tracker does not answer, so these lists are out of date.'
  Object.assign(byId('failure'), { hidden: !words, textContent: words })
  if (isAnswering) byId('status').textContent = `These are the clients of this node at ${new Date().toLocaleTimeString()}.`
}

let loading = Promise.resolve()

function refresh (isAsked = true) {
  loading = loading.then(() => loadAll(isAsked))
  return loading
}

async function keepUpToDate () {
  // New rows would take away a selection that the operator is about to copy.
  if (byId('live').checked && !document.hidden && !getSelection()?.toString()) await refresh(false)
  setTimeout(keepUpToDate, REFRESH_MS)
}

byId('top').addEventListener('change', () => refresh())
refresh().then(() => setTimeout(keepUpToDate, REFRESH_MS))
