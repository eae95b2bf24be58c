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

// The second form is a link that was cut short in the first letters of its key. The peer refuses such a key, and the page says so.
const KEY = /&key=((?:edit|view).*|e|ed|edi|v|vi|vie|)$/
/** Messengers escape `&key=` for URLs or for HTML, and some do it twice. */
const ESCAPED = /(?:&|%(?:25)*26)(?:amp(?:;|%(?:25)*3B))*key(?:=|%(?:25)*3D)(?=(?:edit|view)\d+-)/i

const fragment = () => location.hash.slice(1).replace(ESCAPED, '&key=')
export const keyOf = () => KEY.exec(fragment())?.[1]

export function topicOf () {
  try {
    return decodeURIComponent(fragment().replace(KEY, '')) || 'demo'
  } catch {
    return 'demo'
  }
}

/** @param {string} topic @param {string | null} [key] */
export const linkOf = (topic, key) => `${home}${query}#${encodeURIComponent(topic)}${key ? `&key=${key}` : ''}`
