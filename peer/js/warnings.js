// Words for programmers: warnings for calls that work, but probably not as they were meant, and advice for errors.

/** @type {Set<string>} */
const printed = new Set()

/** @param {string} text */
export function warn (text) {
  console.warn(`easypeers: ${text}`)
}

/** @param {string} text */
export function warnOnce (text) {
  if (!printed.has(text)) warn(text)
  printed.add(text)
}

/** @param {number} count @param {string} noun */
export const counted = (count, noun) => `${count} ${noun}${count === 1 ? '' : 's'}`

/**
 * Levenshtein's distance.
 * @param {string} one
 * @param {string} other
 */
export function distance (one, other) {
  let row = Array.from({ length: other.length + 1 }, (_, at) => at)
  for (let line = 0; line < one.length; line++) {
    const next = [line + 1]
    for (let at = 0; at < other.length; at++) {
      next.push(Math.min(next[at] + 1, row[at + 1] + 1, row[at] + Number(one[line] !== other[at])))
    }
    row = next
  }
  return row[other.length]
}

/**
 * Says that there is no such word, and names the nearest one. If none is near, it names all.
 * @param {string} kind such as `option`
 * @param {string} word
 * @param {string[]} known
 */
export function unknown (kind, word, known) {
  const far = (/** @type {string} */ other) => distance(word.toLowerCase(), other.toLowerCase())
  const nearest = known.reduce((best, other) => far(other) < far(best) ? other : best)
  const advice = far(nearest) <= Math.max(2, word.length / 3) ? `Did you mean "${nearest}"?` : `There are: ${known.join(', ')}.`
  return `there is no ${kind} "${word}". ${advice}`
}

/**
 * The bytes of a topic or password are hashed, so spellings that look the same do not meet.
 * @param {string} name
 * @param {string | undefined} text
 */
export function warnUnlessComposed (name, text) {
  if (text === undefined || text === text.normalize()) return
  warnOnce(`the ${name} is not in Unicode's composed form (NFC), so this peer will not meet peers that type it the usual way. ` +
    `Pass ${name}.normalize() on all peers.`)
}
