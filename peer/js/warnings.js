// Messages for developers: warnings about calls that work but are probably mistakes, and advice for errors.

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
 * Returns the Levenshtein distance between two strings.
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
 * Returns the message for an unknown name. It suggests the most similar known name, or lists all of them if none is similar.
 * @param {string} kind such as `option`
 * @param {string} word
 * @param {string[]} known
 */
export function unknown (kind, word, known) {
  const distanceTo = (/** @type {string} */ other) => distance(word.toLowerCase(), other.toLowerCase())
  const nearest = known.reduce((best, other) => distanceTo(other) < distanceTo(best) ? other : best)
  const advice = distanceTo(nearest) <= Math.max(2, word.length / 3) ? `Did you mean "${nearest}"?` : `There are: ${known.join(', ')}.`
  return `there is no ${kind} "${word}". ${advice}`
}

/**
 * Warns about text that is not in Unicode's form NFC. A topic or password is hashed as bytes, so peers with different encodings of the same
 * text would not meet.
 * @param {string} name
 * @param {string | undefined} text
 */
export function warnUnlessComposed (name, text) {
  if (text === undefined || text === text.normalize()) return
  warnOnce(`the ${name} is not in Unicode's composed form (NFC), so this peer will not meet peers that type it the usual way. ` +
    `Pass ${name}.normalize() on all peers.`)
}
