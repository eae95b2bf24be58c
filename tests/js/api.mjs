// Makes docs/api.md from the types of the package's entries. It relies on their layout: a declaration starts in the first column, and
// its members two further in.
//
//   node tests/js/api.mjs          after a change to peer/js/*.d.ts
//   node tests/js/api.mjs check    fails if the page is not what they make
import { readFileSync, writeFileSync } from 'node:fs'

const root = new URL('../../', import.meta.url)
const read = file => readFileSync(new URL(file, root), 'utf8')

const ENTRIES = { easypeers: 'easypeers', 'easypeers/react': 'react', 'easypeers/yjs': 'yjs', 'easypeers/yjs/react': 'yjs-react', 'easypeers/media': 'media' }
/** These stand in for types of the DOM, and get their names. */
const STAND_INS = { BlobLike: 'Blob', PlatformBlob: 'Blob', Signal: 'AbortSignal', PlatformSignal: 'AbortSignal', WritableLike: 'WritableStream' }
/** Their arguments are those of `on`, so they are only named. */
const LIKE_ON = /^(once|off|addListener|removeListener)\b/

/** Splits code into `{ doc, lines }` for each declaration that starts in the first column. */
function declarations (lines) {
  const found = []
  let doc = ''
  let isInComment = false
  for (const line of lines.filter(line => line.trim() && !line.startsWith('//'))) {
    isInComment ||= line.startsWith('/**')
    if (isInComment) {
      doc += ` ${line.replace(/\*\/$/, '').replace(/^\s*\/?\*+/, '').trim()}`
      isInComment = !line.endsWith('*/')
    } else if (/^[\s)}]/.test(line)) {
      found.at(-1).lines.push(line)
    } else {
      found.push({ doc: doc.replace(/@throws (\{.*?\} )?/, 'Throws ').replace(/@param (\w+)/g, '`$1`:').trim(), lines: [line] })
      doc = ''
    }
  }
  return found
}

const oneLine = lines => lines.join(' ').replace(/\s+/g, ' ').replace(/^(export )?(function )?(readonly )?/, '')
  .replace(/\( /g, '(').replace(/ \)/g, ')').replace(/^([\w ]+(?:<.*?>)?) \(/, '$1(').replace(/\w+/g, word => Object.hasOwn(STAND_INS, word) ? STAND_INS[word] : word)
const inner = lines => lines.map(line => line.slice(2))
const sentence = (...parts) => parts.filter(Boolean).join(' ')
const code = text => `\`${text}\``

/** A list of members. Those without a comment share a line with their neighbours. */
function list (members) {
  const rows = []
  for (const [at, { doc, text }] of members.entries()) {
    if (!doc && at > 0 && !members[at - 1].doc) rows.push(`${rows.pop()}, ${code(text)}`)
    else rows.push(sentence('-', code(text), doc))
  }
  return rows.join('\n')
}

function render ({ doc, lines }) {
  if (/^export (class|interface)/.test(lines[0])) {
    const members = declarations(inner(lines.slice(1, -1))).map(({ doc, lines }) => ({ doc, text: oneLine(lines) }))
    const others = [...new Set(members.flatMap(({ text }) => LIKE_ON.exec(text)?.[1] ?? []))]
    const title = oneLine([lines[0]]).replace(/^\w+ | \{$/g, '')
    const about = sentence(doc, others.length > 0 && `Like \`on\`: ${others.map(code).join(', ')}.`)
    return [`### ${code(title)}`, about, list(members.filter(({ text }) => !LIKE_ON.test(text)))].filter(Boolean).join('\n')
  }
  // A union whose groups have comments.
  if (lines[1]?.includes('/**')) {
    const groups = declarations(inner(lines.slice(1))).map(({ doc, lines }) => ({ doc, text: oneLine(lines).replace(/^\| |'/g, '').replaceAll(' | ', '`, `') }))
    return [`### ${code(/type (\w+)/.exec(lines[0])[1])}`, doc, list(groups)].filter(Boolean).join('\n')
  }
  return sentence(`**${code(oneLine(lines).replace(/^type /, ''))}**`, doc)
}

function entry ([name, file]) {
  const all = declarations(read(`peer/js/${file}.d.ts`).split('\n')).filter(({ lines }) => {
    const [, name] = /^export (?:class|interface|type|function|const) (\w+)/.exec(lines[0]) ?? []
    return name && !Object.hasOwn(STAND_INS, name)
  })
  // What a program calls comes before the types that it meets there.
  const rank = ({ lines }) => [/^export (class|function)/, /^export interface (Options|Events)\b/, /./].findIndex(kind => kind.test(lines[0]))
  return [`## ${name}`, ...all.toSorted((a, b) => rank(a) - rank(b)).map(render)].join('\n\n')
}

const page = `# JavaScript API

<!-- Made from peer/js/*.d.ts by \`node tests/js/api.mjs\`. -->
${Object.keys(ENTRIES).map(name => `[${name}](#${name.replaceAll('/', '')})`).join(', ')}

${Object.entries(ENTRIES).map(entry).join('\n\n')}
`

if (process.argv[2] !== 'check') {
  writeFileSync(new URL('docs/api.md', root), page)
} else if (read('docs/api.md') !== page) {
  console.error('docs/api.md is out of date: run node tests/js/api.mjs and commit what it makes')
  process.exitCode = 1
}
