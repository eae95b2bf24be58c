// Names that others chose, made safe to show.

/** Pages of the first release send their name in front of the text, before this mark. */
const MARK = '\u2063: '
const LONGEST = 40

/**
 * Removes invisible characters, with which one member could look like another. Some scripts and emoji need three of them between
 * two others. The result is a new string, because a slice can keep a whole message in memory.
 * @param {string} name
 */
export function clean (name) {
  const normal = name.normalize('NFKC')
  const isJoined = (/** @type {number} */ at) => normal.charCodeAt(at - 1) > 0xff && normal.charCodeAt(at + 1) > 0xff
  const visible = normal.replace(/[\p{Cc}\p{Cf}\p{Co}\p{Cs}\p{DI}\u2800]/gu, (character, at) =>
    '\u200c\u200d\ufe0f'.includes(character) && isJoined(at) ? character : '')
  return [...visible.replace(/\p{Z}+/gu, ' ').trim()].slice(0, LONGEST).join('')
}

/** A file name whose ending cannot be disguised by a change of direction. @param {string} name */
export const cleanFileName = name => name.replace(/[\p{Cc}\p{Bidi_Control}]/gu, '\ufffd')

/** The name in front of a message, or '', and the text. @param {string} text */
export function splitName (text) {
  const at = text.indexOf(MARK)
  return at > 0 && at <= LONGEST ? [clean(text.slice(0, at)), text.slice(at + MARK.length)] : ['', text]
}
