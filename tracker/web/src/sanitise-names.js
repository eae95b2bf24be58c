// Sanitises the names of members and files, which other people choose, so that they are safe to show.

const MAX_NAME_CHARS = 40

/**
 * Removes invisible characters, with which one member could look like another. The two joiners and the emoji variation selector
 * stay between non-Latin characters, because some scripts and emoji need them. The result is a new string, because a slice can keep a whole
 * message in memory.
 * @param {string} name
 */
function clean (name) {
  const normal = name.normalize('NFKC')
  const isJoined = (/** @type {number} */ at) => normal.charCodeAt(at - 1) > 0xff && normal.charCodeAt(at + 1) > 0xff
  const visible = normal.replace(/[\p{Cc}\p{Cf}\p{Co}\p{Cs}\p{DI}\u2800]/gu, (character, at) =>
    '\u200c\u200d\ufe0f'.includes(character) && isJoined(at) ? character : '')
  return [...visible.replace(/\p{Z}+/gu, ' ').trim()].slice(0, MAX_NAME_CHARS).join('')
}

/** Returns the name of a member as it can be shown, or '' if that is the page's own word for the visitor. @param {string} name */
export function cleanName (name) {
  const shown = clean(name)
  // The Cyrillic and Greek letters look like Latin ones.
  return /^\P{L}*[yуүυ][oоο0][uυս]\P{L}*$/iu.test(shown) ? '' : shown
}

/** Replaces control characters, so that a change of text direction cannot disguise the file's extension. @param {string} name */
export const cleanFileName = name => name.replace(/[\p{Cc}\p{Bidi_Control}]/gu, '\ufffd')
