// The code in the manual. A block whose first line is a comment with a file name is a whole program, and any other is a fragment.
import assert from 'node:assert/strict'
import { readFileSync, readdirSync } from 'node:fs'

/** @typedef {{ language: string, code: string, line: number, file?: string }} Block */

const root = new URL('../../', import.meta.url)

/** The pages for users, as paths in the repository. */
export const pages = ['README.md', 'peer/js/README.md', ...readdirSync(new URL('docs', root)).filter(name => name.endsWith('.md')).map(name => `docs/${name}`)]

/**
 * @param {string} page
 * @returns {Block[]}
 */
export function blocks (page) {
  const text = readFileSync(new URL(page, root), 'utf8').replaceAll('\r\n', '\n')
  return [...text.matchAll(/^```(\w*)\n([^]*?)^```/gm)].map(({ 1: language, 2: code, index }) => ({
    language,
    code,
    line: text.slice(0, index).split('\n').length + 1,
    file: /^(?:\/\/|<!--) ([\w./-]+\.\w+)(?: -->)?\n/.exec(code)?.[1]
  }))
}

/**
 * The text of a file in the folder `examples`, where the manual's longer programs are.
 * @param {string} file
 */
export const example = file => readFileSync(new URL(`examples/${file}`, root), 'utf8')

/**
 * Makes code name this tracker in place of the manual's.
 * @param {string} code
 * @param {{ ws: string }} tracker
 */
export function withTracker (code, { ws }) {
  const { host } = new URL(ws)
  return code.replaceAll('localhost:3000', host).replace(/wss:\/\/(tracker\.example|peers\.example\.org)/g, `ws://${host}`)
}

/**
 * The one block of a page that contains these words. With a lab, it names the lab's tracker.
 * @param {string} page
 * @param {string} words
 * @param {{ ws: string }} [lab]
 */
export function snippet (page, words, lab) {
  const found = blocks(page).filter(({ code }) => code.includes(words))
  assert.equal(found.length, 1, `${page} must have one block with ${words}`)
  return lab ? withTracker(found[0].code, lab) : found[0].code
}
