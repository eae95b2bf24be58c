// Generates docs/api.md from the npm package's type declarations (peer/js/*.d.ts), so that editors
// and the manual show the same text. It relies on their layout: a declaration starts in the first
// column, and its members are indented by two spaces. It knows the tags @param, @returns, @throws
// and @example.
//
//   node deploy/js/api.mjs          after a change to peer/js/*.d.ts
//   node deploy/js/api.mjs check    fails if the page is not what they make, a method has no example, or docs/errors.md lacks a code
import { readFileSync, writeFileSync } from 'node:fs'

/** @typedef {{ doc: string, lines: string[] }} Declaration */

const root = new URL('../../', import.meta.url)
/** @param {string} file */
const read = file => readFileSync(new URL(file, root), 'utf8')

const ENTRIES = {
  easypeers: 'easypeers', 'easypeers/react': 'react', 'easypeers/yjs': 'yjs', 'easypeers/yjs/react': 'yjs-react', 'easypeers/media': 'media',
  'easypeers/server': 'server', 'easypeers/testing': 'testing'
}
/**
 * Our stand-ins for DOM types, and the DOM names under which the page shows them.
 * @type {Record<string, string>}
 */
const STAND_INS = { BlobLike: 'Blob', PlatformBlob: 'Blob', Signal: 'AbortSignal', PlatformSignal: 'AbortSignal', WritableLike: 'WritableStream' }
/** What headings call an object of each type that has methods. @type {Record<string, string>} */
const OBJECTS = {
  Easypeers: 'peer', Channel: 'channel', SharedState: 'state', Transfer: 'transfer', FileOffer: 'offer', LoadErrorEvent: 'event', EasypeersProvider: 'provider', Media: 'media',
  Issuer: 'issuer', TestNetwork: 'network'
}
/**
 * Methods that take the same arguments as `on`. Unless they have their own example, they are only
 * mentioned in its section.
 */
const LIKE_ON = ['once', 'off', 'addListener', 'removeListener']
/** docs/errors.md explains the members of these unions. */
const CODES = ['ErrorCode', 'StatusCode']

/** The problems found, such as missing examples or error codes. @type {string[]} */
const gaps = []

/**
 * Splits code into the declarations that start in the first column, each with its comment.
 * @param {string[]} lines
 */
function declarations (lines) {
  /** @type {Declaration[]} */
  const found = []
  let doc = ''
  let isInComment = false
  for (const line of lines.filter(line => line.trim() && !line.startsWith('//'))) {
    isInComment ||= line.startsWith('/**')
    if (isInComment) {
      doc += `${line.replace(/ ?\*\/$/, '').replace(/^\s*\/?\*+ ?/, '')}\n`
      isInComment = !line.endsWith('*/')
    } else if (/^[\s)}]/.test(line)) {
      found[found.length - 1].lines.push(line)
    } else {
      found.push({ doc: doc.trim(), lines: [line] })
      doc = ''
    }
  }
  return found
}

/**
 * Returns a declaration as the page shows it: on one line, without `export`, and with DOM names for
 * our stand-ins.
 * @param {string[]} lines
 */
const oneLine = lines => lines.join(' ').replace(/\s+/g, ' ').replace(/^(export )?(function )?/, '')
  .replace(/\( /g, '(').replace(/ \)/g, ')').replace(/^([\w ]+(?:<.*?>)?) \(/, '$1(').replace(/\w+/g, word => Object.hasOwn(STAND_INS, word) ? STAND_INS[word] : word)
/** @param {string} text */
const flowing = text => text.replaceAll('\n', ' ').trim()
/** @param {string} text */
const code = text => `\`${text}\``
/** @param {...(string | false)} parts */
const paragraphs = (...parts) => parts.filter(Boolean).join('\n\n')
/** The name of a method, or nothing for a property. @param {Declaration} member */
const methodName = ({ lines }) => /^((?:static )?\w+)(<.*>)? \(/.exec(lines[0])?.[1]

/**
 * The section of a function or method.
 * @param {string} heading
 * @param {Declaration[]} overloads
 */
function callable (heading, overloads) {
  const parts = overloads.flatMap(({ doc }) => doc.split(/^(?=@)/m))
  /** @param {string} tag */
  const tagged = tag => parts.filter(part => part.startsWith(`@${tag}`)).map(part => part.slice(tag.length + 1).trim())
  if (tagged('example').length === 0) gaps.push(`${heading.replace(/^#+ /, '')} has no @example in peer/js/*.d.ts`)
  return paragraphs(
    heading,
    `\`\`\`typescript\n${overloads.map(({ lines }) => oneLine(lines)).join('\n')}\n\`\`\``,
    ...parts.filter(part => !part.startsWith('@')).map(flowing),
    tagged('param').map(text => flowing(text).replace(/^\w+/, '- `$&`:')).join('\n'),
    ...tagged('returns').map(text => `**Returns:** ${flowing(text)}`),
    ...tagged('throws').map(text => `**[Errors](errors.md):** ${flowing(text)}`),
    ...tagged('example')
  )
}

/**
 * The section of a class or interface: its properties as a list, and a section for each method.
 * @param {string} name
 * @param {Declaration} declaration
 */
function withMembers (name, { doc, lines }) {
  const members = declarations(lines.slice(1, -1).map(line => line.slice(2)))
  const properties = members.filter(member => !methodName(member)).map(({ doc, lines }) => `- ${code(oneLine(lines))}${doc && `\\\n  ${flowing(doc.split('@example')[0])}`}`)
  /** @param {string} method */
  const overloads = method => members.filter(member => methodName(member) === method)
  const methods = [...new Set(members.flatMap(member => methodName(member) ?? []))]
  const likeOn = methods.filter(method => LIKE_ON.includes(method) && !overloads(method)[0].doc.includes('@example'))
  const sections = methods.filter(method => !likeOn.includes(method)).map(method => {
    const title = method === 'constructor' ? `new ${name}` : method.startsWith('static ') ? method.replace('static ', `${name}.`) : `${OBJECTS[name] ?? name}.${method}`
    const also = method === 'on' && likeOn.length > 0 && `The same arguments go to ${likeOn.map(code).join(' and ')}.`
    return paragraphs(callable(`#### ${title}()`, overloads(method)), also)
  })
  const head = oneLine([lines[0]]).replace(/ \{$/, '')
  return paragraphs(`### ${name}`, / extends |</.test(head) && code(head), flowing(doc), properties.join('\n'), ...sections)
}

/**
 * Returns the section of one exported declaration. For a union of codes, it also checks that
 * docs/errors.md lists each.
 * @param {Declaration} declaration
 */
function render (declaration) {
  const [, kind, name] = /^export (\w+) (\w+)/.exec(declaration.lines[0]) ?? []
  if (kind === 'function') return callable(`### ${name}()`, [declaration])
  if (kind !== 'type') return withMembers(name, declaration)
  if (!CODES.includes(name)) return paragraphs(`### ${name}`, code(oneLine(declaration.lines)), flowing(declaration.doc))
  for (const [, word] of declaration.lines.join('\n').matchAll(/\| '(\w+)'/g)) {
    if (!read('docs/errors.md').includes(`\n| ${code(word)} |`)) gaps.push(`docs/errors.md has no row for the code ${word}`)
  }
  return paragraphs(`### ${name}`, 'A union of strings. [Errors and status codes](errors.md) has the cause and the cure of each.')
}

/**
 * Returns the chapter of one module of the package.
 * @param {[string, string]} entry the name of a module, and the file of its types
 */
function entry ([name, file]) {
  const all = declarations(read(`peer/js/${file}.d.ts`).split('\n')).filter(({ lines }) => {
    const [, name] = /^export (?:class|interface|type|function) (\w+)/.exec(lines[0]) ?? []
    return name && !Object.hasOwn(STAND_INS, name)
  })
  // Classes and functions come first, then the types that they use.
  const order = [/^export (class|function)/, /^export interface (Options|Events)\b/, new RegExp(`^export interface (${Object.keys(OBJECTS).join('|')})\\b`), /./]
  /** @param {Declaration} declaration */
  const rank = ({ lines }) => order.findIndex(kind => kind.test(lines[0]))
  return paragraphs(`## Module ${name}`, ...all.toSorted((a, b) => rank(a) - rank(b)).map(render))
}

const page = `# JavaScript API

<!-- Made from peer/js/*.d.ts by \`node deploy/js/api.mjs\`. -->
This page lists what the npm package exports. \`easypeers/yjs\` also exports \`EasypeersProvider\` as \`WebrtcProvider\`, its name in y-webrtc.
Your editor shows the same text. In the examples, \`peer\` is an \`Easypeers\` and \`address\` is the peer address of another member.

${Object.keys(ENTRIES).map(name => `- [${name}](#module-${name.replaceAll('/', '')})`).join('\n')}

${Object.entries(ENTRIES).map(entry).join('\n\n')}
`

if (process.argv[2] !== 'check') {
  writeFileSync(new URL('docs/api.md', root), page)
} else if (read('docs/api.md') !== page) {
  gaps.push('docs/api.md is out of date: run node deploy/js/api.mjs and commit what it makes')
}
for (const gap of gaps) console.error(gap)
process.exitCode = gaps.length > 0 ? 1 : 0
