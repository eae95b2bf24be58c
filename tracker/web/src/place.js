// Where the page is: its own address, the tracker's, and the topic and its key in the fragment.

/** `/`, unless a proxy serves the tracker below a path of its site. */
const folder = new URL('.', location.href).pathname
/** A tracker that wants access tokens serves pages that were opened as `/?token=TOKEN`. */
const token = new URLSearchParams(location.search).get('token')

export const home = location.origin + folder
// Quotes are escaped too, because the query is shown inside of code.
export const query = token ? `?token=${encodeURIComponent(token).replaceAll("'", '%27')}` : ''
export const tracker = location.origin.replace(/^http/, 'ws') + (folder === '/' && !query ? '' : folder) + query

/** The code in a link of `peer send`, if this is one. In the link of a topic, `=` is escaped. */
export const codeOf = () => /^#receive=(.*)/.exec(location.hash)?.[1]

const KEY = /&key=((?:edit|view).*)$/
export const keyOf = () => KEY.exec(location.hash)?.[1]

export function topicOf () {
  try {
    return decodeURIComponent(location.hash.slice(1).replace(KEY, '')) || 'demo'
  } catch {
    return 'demo'
  }
}

/** @param {string} topic @param {string | null} [key] */
export const linkOf = (topic, key) => `${home}${query}#${encodeURIComponent(topic)}${key ? `&key=${key}` : ''}`
