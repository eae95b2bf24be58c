// Reads the code in a share link of `peer send`, such as `4821-otter-lemon-harbor`, as
// peer/src/transfer/code.rs does. A word that no code has is refused here, so that a typo does not
// count as one of the three wrong guesses that end an offer.
import wordList from '../../../../peer/src/transfer/words.txt'
import { unescaped } from '../urls.js'

const WORDS = wordList.trim().split(/\s+/)
const MAX_CODE_CHARS = 80

/** The number of letters that have to be added, removed or replaced (Levenshtein). @param {string} one @param {string} other */
function distance (one, other) {
  let row = Array.from({ length: other.length + 1 }, (_, at) => at)
  for (const letter of one) {
    const next = [row[0] + 1]
    for (let at = 0; at < other.length; at++) next.push(Math.min(next[at] + 1, row[at + 1] + 1, row[at] + Number(letter !== other[at])))
    row = next
  }
  return row[other.length]
}

/**
 * Returns the code's two parts, or throws an error for the visitor. Any punctuation counts as a
 * hyphen, because phones turn hyphens into dashes, and a sentence may end right after the link.
 * @param {string} escaped the code as it stands in the URL
 */
export function readCode (escaped) {
  const code = unescaped(escaped).slice(0, MAX_CODE_CHARS)
  const [number = '', ...words] = code.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? []
  if (!/^\d{4}$/.test(number) || words.length !== 3) {
    throw new Error(`"${code}" is not a code. A code looks like 4821-otter-lemon-harbor. Ask the sender for the link again.`)
  }
  const typo = words.find(word => !WORDS.includes(word))
  if (typo) {
    const nearest = WORDS.reduce((best, word) => distance(typo, word) < distance(typo, best) ? word : best)
    throw new Error(`No code has the word "${typo}". Did you mean "${nearest}"? Correct the link, which still works.`)
  }
  return { number, password: words.join('-') }
}
