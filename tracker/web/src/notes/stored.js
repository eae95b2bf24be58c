// Finds a room's notes in the tracker's store, and deletes them from a room that the page has left.
// This module is part of the editor's bundle.
//
// The store knows a document by its topic and its name, and a document keeps its first password. So
// each password of a topic needs a name of its own for its notes.
import { argon2idAsync } from '@noble/hashes/argon2.js'
import { bytesToHex } from '@noble/hashes/utils.js'
import { EasypeersProvider } from 'easypeers/yjs'
import * as Y from 'yjs'

/** @typedef {import('easypeers').Easypeers} Peer */

/**
 * The tracker can test guesses of the password against the name. These are the costs of the
 * library's own key (docs/spec/peer-protocol.md, section 4), so the name makes no guess cheaper.
 */
const ARGON2_COSTS = { m: 19 * 1024, t: 2, p: 1, dkLen: 8 }

/**
 * Resolves to the document name of the notes behind a password. Earlier releases of the page called
 * all notes `notes`, and those that they saved with this password keep that name.
 * @param {Peer} peer @param {string} topic @param {string} password
 */
export async function nameBehind (peer, topic, password) {
  const doc = new Y.Doc()
  const provider = new EasypeersProvider(peer, doc, { channel: 'notes', keep: true })
  // `loaded` reports the same refusals.
  provider.on('error', () => {})
  try {
    await provider.loaded
    if (doc.store.clients.size > 0) return 'notes'
  } catch (error) {
    if (!['wrong_secret', 'deleted'].includes(Object(error).code)) throw error
  } finally {
    await provider.destroy()
  }
  return `notes ${bytesToHex(await argon2idAsync(password, `easypeers notes of ${topic}`, ARGON2_COSTS))}`
}

/**
 * Deletes a text from stored notes, and from the store's log of edits. Unlike erasing, this lets the
 * room have notes again, and spares what others have written since. Resolves to whether the notes
 * are empty now.
 * @param {Peer} peer a peer of the room that has those notes
 * @param {string} name @param {Uint8Array} state the document that held the text, as a Yjs update
 */
export async function deleteStored (peer, name, state) {
  const doc = new Y.Doc()
  const text = doc.getText('notes')
  Y.applyUpdate(doc, state)
  text.delete(0, text.length)
  const provider = new EasypeersProvider(peer, doc, { channel: name, keep: true })
  // `compact` reports the same failures.
  provider.on('error', () => {})
  try {
    await provider.compact()
  } catch (error) {
    if (Object(error).code !== 'deleted') throw error
  } finally {
    await provider.destroy()
  }
  return text.length === 0
}
