// The example code in the demo page's "Use it" card, with this tracker and topic filled in. A
// password or key is left for the reader to fill in.

/**
 * `tracker` is the tracker's WebSocket URL, and `home` is the page's URL, which ends with a slash.
 * `secret` is the option that the room needs, `key` or `password`, or is empty.
 * @typedef {{ tracker: string, home: string, topic: string, secret: string, notes: import('./notes/notes.js').Place }} Context
 */

/** Quotes text as one argument for a shell. @param {string} text */
const shellQuote = text => /^[\w.:/-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`

/**
 * Returns the line that joins the topic. The library defaults to the tracker that served it, so the
 * line names the tracker only if its URL has an access token, or if `knowsTracker` is false.
 * @param {Context} context
 */
function joinLine ({ tracker, topic, secret }, knowsTracker = !tracker.includes('?')) {
  const options = [!knowsTracker && `trackers: '${tracker}'`, secret && `${secret}: '${secret.toUpperCase()}'`].filter(Boolean).join(', ')
  return `const peer = new Easypeers(${JSON.stringify(topic).replaceAll('<', '\\u003c')}${options && `, { ${options} }`})`
}

/** @param {Context} context */
function chat (context) {
  const { tracker, home, topic, secret } = context
  const password = secret && `EASYPEERS_${secret}=${secret} `.toUpperCase()
  return {
    'Script tag': `<link rel="preload" href="${home}easypeers.wasm" as="fetch" crossorigin>
<script type="module">
  import Easypeers from '${home}easypeers.mjs'

  ${joinLine(context)}
  // Your own data goes on channels, as JSON. Open this in two tabs.
  const moves = peer.channel('moves')
  moves.on('message', (move, { from }) => console.log(from, move))
  peer.on('join', () => moves.send({ piece: 'knight', to: 'f3' }))

  // This chat uses plain messages, which terminals read too.
  peer.on('message', data => console.log(data.from, data.message))
  peer.on('join', member => peer.send('hello, ' + member.name))
</script>`,
    'ES module': `import Easypeers from '${home}easypeers.mjs'

${joinLine(context)}

// Your own data goes on channels. With "to", only that member can read it.
const cards = peer.channel('cards')
cards.on('message', (hand, { from }) => console.log(from, hand))
peer.on('join', async ({ address }) => {
  const receipt = await cards.send(['ace', 'king'], { to: address })
  console.log(receipt.result, receipt.hops, receipt.rtt)
})

// This chat uses plain messages, which terminals read too.
peer.on('message', data => console.log(data.from, data.message))`,
    Rust: `use easypeers::{Easypeers, Event};

let peer = Easypeers::topic(${JSON.stringify(topic)})
    .tracker("${tracker}")${secret && `\n    .${secret}("${secret.toUpperCase()}")`}
    .join()
    .await?;
let mut events = peer.events();
peer.send("hello, everybody").await?;
while let Some(event) = events.next().await {
    if let Event::Message(message) = event {
        println!("{}: {:?}", message.from, message.data.as_text());
    }
}`,
    Terminal: `${password}cargo run -p peer -- ${shellQuote(topic)} --tracker ${shellQuote(tracker)}`,
    Docker: `docker build -f deploy/Dockerfile --target peer -t easypeers-peer .
docker run --rm -it --network host ${password && `-e ${password}`}easypeers-peer ${shellQuote(topic)} --tracker ${shellQuote(tracker)}`,
    'Other libraries': otherLibraries(context)
  }
}

/** Returns the lines that point each library at this tracker. docs/clients.md has more. @param {Context} context */
function otherLibraries ({ tracker, topic }) {
  const { protocol, host, hostname, port, pathname, search, searchParams } = new URL(tracker)
  const path = pathname.replace(/\/?$/, '/')
  const secure = protocol === 'wss:'
  const key = searchParams.has('token') ? `, key: ${JSON.stringify(searchParams.get('token'))}` : ''
  return `// WebTorrent
client.seed(files, { announce: ['${tracker}'] })
// y-webrtc
new WebrtcProvider(${JSON.stringify(topic)}, doc, { signaling: ['${protocol}//${host}${path}y-webrtc${search}'] })
// PeerJS
new Peer({ host: '${hostname}', port: ${port || (secure ? 443 : 80)}, path: '${path}', secure: ${secure}${key} })
// Trystero, with @trystero-p2p/torrent
joinRoom({ appId: 'my-app', relayConfig: { urls: ['${tracker}'] } }, ${JSON.stringify(topic)})`
}

/** @param {Context} context */
const notes = context => ({
  'Node or a bundler': `import Easypeers from 'easypeers'
import { EasypeersProvider } from 'easypeers/yjs'
import * as Y from 'yjs'

${joinLine(context, false)}
const doc = new Y.Doc()
new EasypeersProvider(peer, doc, { channel: '${context.notes.name}'${context.notes.keep ? ', keep: true' : ''} })

const notes = doc.getText('notes')
notes.observe(() => console.log(notes.toString()))
notes.insert(0, 'Hello from my own code. ')`
})

/** @param {Context} context */
const files = context => ({
  'ES module': `import Easypeers from '${context.home}easypeers.mjs'

${joinLine(context)}
peer.on('file', async offer => console.log(offer.name, await offer.accept()))
peer.on('join', async ({ address }) => {
  const transfer = peer.sendFile(address, new File(['hello'], 'hello.txt'))
  transfer.on('progress', console.log)
  await transfer.done
})`,
  Terminal: `# Prints a code for "peer receive", and a link for a browser.
cargo run -p peer -- send FILE --tracker ${shellQuote(context.tracker)}`
})

/** For each view of the panel, the code by its title. @type {Record<import('./panel.js').View, (context: Context) => Record<string, string>>} */
export const snippets = { chat, notes, files }
