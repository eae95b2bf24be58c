// Derives the URLs of the demo page and its tracker from `location`. Also reads the topic (the
// room's name) from the fragment, which is `#TOPIC`, `#TOPIC&key=KEY` with an edit or view key, or
// `#protected=TOPIC` for a room with a password. That mark comes first, so that a link which is cut
// short does not lose it.

/** The folder is `/`, unless a proxy serves the tracker below a path of its site. */
const folder = new URL('.', location.href).pathname
/** A tracker that wants access tokens serves pages that were opened as `/?token=TOKEN`. */
const token = new URLSearchParams(location.search).get('token')

/** The room of a page whose URL names none. The terminal program has the same default. */
export const DEFAULT_TOPIC = 'demo'

/** The URL of the demo page, without a query or fragment. */
export const home = location.origin + folder
// Quotes are escaped too, because the query is shown inside of code.
export const query = token ? `?token=${encodeURIComponent(token).replaceAll("'", '%27')}` : ''
/** The tracker's WebSocket URL, including the access token if there is one. */
export const tracker = location.origin.replace(/^http/, 'ws') + (folder === '/' && !query ? '' : folder) + query

/** Returns the code if this is a share link from `peer send`. A topic cannot be mistaken for one, because its `=` is escaped. */
export const codeOf = () => /^#receive=(.*)/.exec(location.hash)?.[1]

// The later alternatives match a link that was cut short in the first letters of its key. The peer refuses such a key, and the page says so.
const KEY_PARAMETER = /&key=((?:edit|view).*|e|ed|edi|v|vi|vie|)$/
/** Matches `&key=` even after a messaging app has URL-escaped or HTML-escaped it, once or twice. */
const ESCAPED_KEY_PARAMETER = /(?:&|%(?:25)*26)(?:amp(?:;|%(?:25)*3B))*key(?:=|%(?:25)*3D)(?=(?:edit|view)\d+-)/i

/** Matches the mark of a room with a password, also after a messaging app has escaped it. */
const PROTECTED = /^protected(?:=|%(?:25)*3D)/i

const fragment = () => location.hash.slice(1).replace(ESCAPED_KEY_PARAMETER, '&key=')
export const keyOf = () => KEY_PARAMETER.exec(fragment())?.[1]
export const isProtected = () => PROTECTED.test(fragment())
export const topicOf = () => unescaped(fragment().replace(KEY_PARAMETER, '').replace(PROTECTED, '')) || DEFAULT_TOPIC

/** Undoes percent-encoding. A `%` that begins no valid escape stands for itself, as in `100%`. @param {string} text */
export const unescaped = text => text.replace(/(?:%[\da-f]{2})+/gi, escapes => {
  try {
    return decodeURIComponent(escapes)
  } catch {
    return escapes
  }
})

/** @typedef {{ key?: string | null, hasPassword?: boolean }} Access */

/** Returns the fragment of a room's URL. @param {string} topic @param {Access} access */
export const fragmentOf = (topic, { key, hasPassword }) => `#${hasPassword ? 'protected=' : ''}${encodeURIComponent(topic)}${key ? `&key=${key}` : ''}`

/** Returns the link to a room. @param {string} topic @param {Access} access */
export const linkOf = (topic, access) => home + query + fragmentOf(topic, access)
