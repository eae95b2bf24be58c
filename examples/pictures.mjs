// Keeps each picture in a small Yjs document of its own, and puts only its id into the main document.
// In a browser, pass a `File` from an <input type="file"> to `savePicture`, and show the result of `loadPicture` with `URL.createObjectURL`.
import Easypeers from 'easypeers'
import { EasypeersProvider } from 'easypeers/yjs'
import * as Y from 'yjs'

/**
 * Opens the document of a picture, lets `use` work on it, and closes it again.
 * @template T
 * @param {Easypeers} peer
 * @param {string} id
 * @param {(picture: Y.Map<any>, provider: EasypeersProvider) => Promise<T>} use
 */
async function withPicture (peer, id, use) {
  const provider = new EasypeersProvider(peer, new Y.Doc(), { channel: `picture ${id}`, keep: true })
  try {
    return await use(provider.doc.getMap(), provider)
  } finally {
    await provider.destroy()
  }
}

/** Resolves to the picture's id once the picture is saved. @param {Easypeers} peer @param {Blob} blob */
async function savePicture (peer, blob) {
  const id = crypto.getRandomValues(new Uint32Array(3)).join('-')
  const bytes = new Uint8Array(await blob.arrayBuffer())
  await withPicture(peer, id, async (picture, provider) => {
    picture.set('type', blob.type)
    picture.set('bytes', bytes)
    await provider.loaded // Offline, this waits. The picture is written first, so that peer.saved is false meanwhile.
    if (!await provider.disconnect()) throw new Error('The picture is not saved')
  })
  return id
}

/** A peer can open each picture only once at a time, so cache this promise by its id. @param {Easypeers} peer @param {string} id */
const loadPicture = (peer, id) => withPicture(peer, id, async (picture, provider) => {
  await provider.loaded
  return new Blob([picture.get('bytes')], { type: picture.get('type') })
})

/** Deleting a card does not delete its picture, so call this as well. @param {Easypeers} peer @param {string} id */
const erasePicture = (peer, id) => withPicture(peer, id, (_, provider) => provider.erase())

const options = { trackers: 'ws://localhost:3000', key: Easypeers.newKey() }
const topic = `moodboard ${Date.now()}`

const anna = new Easypeers(topic, options)
const id = await savePicture(anna, new Blob([new Uint8Array(500_000)], { type: 'image/png' }))
anna.state('cards', { keep: true }).set('first', { text: 'Our logo', picture: id })
await anna.close()

const ben = new Easypeers(topic, options)
const cards = ben.state('cards', { keep: true })
await cards.loaded
const card = cards.get('first')
const picture = await loadPicture(ben, card.picture)
console.log('Ben gets', picture.size, 'bytes of', picture.type)

cards.delete('first')
await erasePicture(ben, card.picture)
await ben.close()
