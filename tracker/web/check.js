// The page /check: tests tracker, clock, UDP, kind of NAT, each relay, a link and the store, and says what fails and what to do.
// `peer --doctor` is its twin for a terminal. A fault is only a warning if a relay or the WebSocket fallback makes up for it.
//
// It asks only the servers that a peer of this tracker would ask, and none if the tracker does not say which.
import { askStun, askTracker, canRunWebAssembly, trackerAnswers, tryFallback, tryLink, tryRelay, tryStore } from './check-probes.js'

/** @typedef {'ok' | 'warning' | 'failed' | 'unknown'} Verdict */
/** @typedef {{ check: string, verdict: Verdict, text: string, advice?: string, url?: string }} Finding */
/** @typedef {{ name: string } & Awaited<ReturnType<typeof askStun>>} Binding */

/** What peers use if a tracker on the internet names no server. */
const DEFAULT_STUN = 'stun:stun.l.google.com:19302'
const GET_RELAY = 'Ask the operator to start the tracker with --turn.'
const LOOKS = { ok: ['OK', 'good'], warning: ['Warning', 'busy'], failed: ['Failed', 'bad'], unknown: ['Unknown', 'unknown'] }

/** Whether the tracker is on this device or in a private network. Then so are its peers. */
const isLocal = /^(localhost|.*\.(localhost|local)|(127|10|192\.168|169\.254|172\.(1[6-9]|2\d|3[01]))\.[\d.]+|\[(::1|f[cd]\w\w:.*|fe80:.*)\])$/
  .test(location.hostname)

/** @type {(check: string) => (verdict: Verdict, text: string, advice?: string) => Finding} */
const about = check => (verdict, text, advice) => ({ check, verdict, text, advice })

/** @type {(isMadeUpFor: boolean) => Verdict} */
const fault = isMadeUpFor => isMadeUpFor ? 'warning' : 'failed'

/** @type {(answers: boolean, status: number) => Finding} */
function tracker (answers, status) {
  const found = about('Tracker')
  if (answers) return found('ok', 'It answers over a WebSocket.')
  if (status === 0) return found('failed', 'It does not answer.', 'Check that this device is online, and that the tracker runs.')
  if (status === 401) return found('failed', 'It wants a valid access token.', 'Open this page as check?token=TOKEN.')
  return found('failed', 'It serves this page, but no WebSocket.',
    'It may want an access token, or be full. Otherwise a proxy, a firewall or an extension blocks WebSockets: try another network.')
}

/** @type {(ahead?: number) => Finding} */
function clock (ahead) {
  const found = about('Clock')
  if (ahead === undefined) return found('unknown', 'The tracker did not say what time it is.')
  const seconds = Math.abs(ahead)
  if (seconds <= 60) return found('ok', "It agrees with the tracker's.")
  return found(fault(seconds <= 300),
    `It is ${Math.round(seconds / 60)} min ${ahead > 0 ? 'ahead of' : 'behind'} the tracker's. Peers refuse messages that are more than 5 min off.`,
    'Turn on automatic time on the device that is wrong, and check its time zone.')
}

/** @type {(binding: Binding) => boolean} */
const hasAnswered = ({ mapped, isDirect }) => isDirect || mapped.length > 0

/** @type {(bindings: Binding[], hasRelay: boolean) => Finding} */
function udp (bindings, hasRelay) {
  const found = about('UDP')
  if (bindings.length === 0) {
    if (isLocal || hasRelay) return found('unknown', 'There is no STUN server to ask.')
    return found('warning', 'There is no STUN server, so peers behind different NATs cannot use WebRTC.', GET_RELAY)
  }
  const silent = bindings.filter(one => !hasAnswered(one)).map(({ name }) => name).join(', ')
  if (!silent) return found('ok', `It works. ${bindings[0].name} answers.`)
  if (bindings.some(hasAnswered)) return found('warning', `It works, but not to ${silent}.`, 'Ask the operator to open that UDP port. Links wait for it.')
  return found(fault(hasRelay), `No answer from ${silent}.`, hasRelay
    ? 'Links will use a relay. For direct ones, this network, this browser and the server must allow UDP.'
    : 'Try another network, or without a VPN. Or ask the operator for a relay over TLS, as tracker --domain NAME --turn has.')
}

/**
 * A browser does not say which socket a server saw. But if two servers see more addresses together than each does alone, one
 * socket has got two (RFC 4787, section 4.1).
 * @type {(bindings: Binding[], hasRelay: boolean) => Promise<Finding>}
 */
async function nat (bindings, hasRelay) {
  const found = about('NAT')
  /** @type {(result: Pick<Binding, 'mapped'>) => number} */
  const count = ({ mapped }) => mapped.filter(({ address }) => !address.includes(':')).length
  const [first, ...others] = bindings.filter(count)
  if (!first && bindings.some(({ isDirect }) => isDirect)) return found('ok', 'There is no NAT between this device and the STUN server.')
  if (!first) return found('unknown', 'The NAT type is unknown without an answer over UDP and IPv4.')
  // Two names with one port may be one server.
  const differs = (/** @type {Binding} */ { name }) =>
    name.split(':').pop() !== first.name.split(':').pop() || /^[\d.:]+$/.test(name + first.name)
  const second = others.find(differs)
  if (!second) {
    return found('unknown', 'A single STUN address cannot show the NAT type.', 'The operator can add a second port with --turn-listen.')
  }
  const both = count(await askStun([first.name, second.name]))
  if (both === 0) return found('unknown', 'The STUN servers stopped answering.')
  if (both <= Math.max(count(first), count(second))) return found('ok', 'Two destinations see the same port, so direct links are likely.')
  return found(fault(hasRelay), 'It is symmetric: each destination sees another port. Most peers behind NATs can only be reached through a relay.',
    hasRelay ? undefined : GET_RELAY)
}

/** @type {(result: Awaited<ReturnType<typeof tryRelay>>, hasRelay: boolean) => Finding} */
function relay (result, hasRelay) {
  const found = about('Relay')
  if (result === 'works') return found('ok', 'A link through it works.')
  const [text, advice] = {
    unusable: ['This browser cannot use it.'],
    silent: ['It gives no address.', 'This network may block its port, or it does not run.'],
    refused: ['It answers, but gives no address.', "Ask the operator to check the credentials, and the server's clock and limits."],
    blocked: ['It gives out addresses, but no link opens between them.', 'Ask the operator to check its public address and the addresses that it may relay to.']
  }[result]
  return found(fault(hasRelay), text, advice)
}

/** @type {(opens: boolean, hasOtherWay: boolean) => Finding} */
function link (opens, hasOtherWay) {
  const found = about('Link')
  if (opens) return found('ok', 'A WebRTC link opens between two ends in this page.')
  return found(fault(hasOtherWay), 'No direct WebRTC link opens, not even between two ends in this page.',
    'A setting of this browser, an extension, a VPN or a firewall may forbid UDP. Try another browser.')
}

/** A tracker without a store has no finding. @type {(result: Awaited<ReturnType<typeof tryStore>>) => Finding[]} */
function store ({ code, message }) {
  const found = about('Store')
  if (code === 'no_store') return []
  if (code === 'ok') return [found('ok', 'It saves a test document.')]
  // These say nothing about the documents of an application.
  if (['bad_token', 'forbidden', 'deleted', 'wrong_secret'].includes(code)) return [found('unknown', `It takes no test document: ${message}.`)]
  return [found('failed', `It does not save: ${message}.`, 'Changes to documents are lost when their last member leaves.')]
}

/** @type {(servers: RTCIceServer[]) => Promise<Finding[]>} */
async function network (servers) {
  const all = servers.flatMap(server => [server.urls].flat().map(urls => ({ ...server, urls })))
  const names = new Set(all.flatMap(({ urls }) => /^(?:stun|turn):([^?]+)(?:\?transport=udp)?$/i.exec(urls)?.[1] ?? [])
    .map(name => /:\d+$/.test(name) ? name : `${name}:3478`))
  const relays = all.filter(({ urls }) => /^turn/i.test(urls))
  const [bindings, results, opens] = await Promise.all([
    Promise.all([...names].map(async name => ({ name, ...await askStun([name]) }))),
    Promise.all(relays.map(tryRelay)),
    tryLink()
  ])
  const hasRelay = results.includes('works')
  const none = isLocal
    ? about('Relay')('ok', 'There is no TURN relay. Peers in one network need none.')
    : about('Relay')('warning', 'There is no TURN relay. Peers behind strict firewalls or symmetric NATs cannot use WebRTC.', GET_RELAY)
  const ofRelays = results.map((result, index) => ({ ...relay(result, hasRelay), url: relays[index].urls }))
  return [udp(bindings, hasRelay), await nat(bindings, hasRelay), ...relays.length > 0 ? ofRelays : [none], link(opens, hasRelay || bindings.some(hasAnswered))]
}

/**
 * Adds the WebSocket fallback to the findings about the network. If it works, their faults no longer keep peers apart.
 * @type {(findings: Finding[], works: boolean) => Finding[]}
 */
function withFallback (findings, works) {
  const found = about('Fallback')
  if (!works) {
    return [...findings, found('unknown', 'The tracker did not carry a test link, so peers may have to rely on WebRTC.',
      'It may have --fallback-budget 0, or serve only certain rooms.')]
  }
  const soften = (/** @type {Finding} */ finding) => finding.verdict === 'failed' ? { ...finding, verdict: fault(true) } : finding
  return [...findings.map(soften), found('ok', 'Where WebRTC fails, the tracker carries everything but audio and video, end-to-end encrypted.')]
}

/** @type {(hasFallback: boolean) => Finding[]} */
const withoutWebRtc = hasFallback => withFallback([
  about('WebRTC')('failed', 'This browser has no WebRTC, or it is switched off. Direct links and calls need it.',
    'Switch it on in the settings or in the extension that blocks it.')
], hasFallback)

/** @type {(found: (findings: Finding[]) => void) => Promise<void>} */
async function examine (found) {
  if (!canRunWebAssembly()) {
    found([about('WebAssembly')('failed', 'This browser is too old, or has WebAssembly switched off, so it cannot be a peer.',
      "Use Chrome 96, Firefox 90, Safari 16.4 or newer. In Safari's Lockdown Mode, exclude this site.")])
  }
  const [answers, { status, servers, ahead }] = await Promise.all([trackerAnswers(), askTracker()])
  found([tracker(answers, status), clock(ahead)])
  if (!globalThis.RTCPeerConnection) {
    found(withoutWebRtc(await tryFallback()))
  } else if (servers || status === 204) {
    found(withFallback(...await Promise.all([network(servers ?? (isLocal ? [] : [{ urls: DEFAULT_STUN }])), tryFallback()])))
  } else {
    found(['UDP', 'NAT', 'Relay'].map(check => about(check)('unknown', 'The tracker did not say which STUN and TURN servers to use.')))
  }
  if (answers) found(store(await tryStore()))
}

/** Returns the summary and its colour. @type {(findings: Finding[]) => [string, string]} */
function summaryOf (findings) {
  const checks = (/** @type {Verdict} */ wanted) => [...new Set(findings.filter(({ verdict }) => verdict === wanted).map(({ check }) => check))]
  const [failed, unknown] = [checks('failed'), checks('unknown').join(', ')]
  if (failed.some(check => check !== 'Store')) return ['Some or all peers are out of reach. Start with the first check that failed.', 'bad']
  if (failed.length > 0) return ['This device can connect, but the tracker does not save documents.', 'bad']
  if (checks('warning').length > 0) return ['This device can connect, with the limits below.', 'busy']
  return unknown ? [`No check failed, but these have no result: ${unknown}.`, ''] : ['No problem found.', 'good']
}

/** @type {(selector: string, parent?: ParentNode) => HTMLElement} */
const find = (selector, parent = document) => /** @type {HTMLElement} */ (parent.querySelector(selector))

/** @type {(finding: Finding) => Node} */
function row ({ check, verdict, url = '', text, advice = '' }) {
  const item = document.importNode(/** @type {HTMLTemplateElement} */ (find('#finding')).content, true)
  const [word, colour] = LOOKS[verdict]
  find('.verdict', item).classList.add(colour)
  for (const [selector, content] of [['h2', check], ['.verdict', word], ['code', url], ['.text', text], ['.soft', advice]]) {
    find(selector, item).textContent = content
  }
  return item
}

/** @type {Finding[]} */
let findings = []

/** @type {(text: string, colour?: string) => void} */
function say (text, colour = '') {
  Object.assign(find('#summary'), { textContent: text, className: colour })
}

async function run () {
  const [list, buttons] = [find('#findings'), document.querySelectorAll('button')]
  /** @type {(more: Finding[]) => void} */
  const show = more => {
    findings.push(...more)
    list.append(...more.map(row))
    list.hidden = false
  }
  for (const button of buttons) button.disabled = true
  findings = []
  list.replaceChildren()
  list.hidden = true
  find('#copy').textContent = 'Copy the report'
  say('Checking. This can take half a minute.')
  await examine(show).catch(error => show([about('WebRTC')('failed', `This browser refused the check: ${error}`)]))
  say(...summaryOf(findings))
  for (const button of buttons) button.disabled = false
}

find('#again').onclick = run
// A page without https has no clipboard.
find('#copy').hidden = !navigator.clipboard
find('#copy').onclick = async () => {
  const lines = findings.map(({ verdict, check, url, text }) => [`${verdict}:`, `${check}.`, url, text].filter(Boolean).join(' '))
  const copied = navigator.clipboard.writeText([location.host, navigator.userAgent, ...lines].join('\n'))
  find('#copy').textContent = await copied.then(() => 'Copied', () => 'Copying is not allowed')
}
find('#back').setAttribute('href', `./${location.search}${location.hash}`)
await run()
