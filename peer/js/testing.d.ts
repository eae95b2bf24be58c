import type { Easypeers } from './easypeers.js'

/** A tracker and its store, in memory. Only peers with its `options` meet there. */
export interface TestNetwork {
  /** Spread these into the options of `new Easypeers`, `Easypeers.login`, `usePeer` or `new EasypeersProvider`. An `Issuer` takes `trackers` as its `tracker`. */
  readonly options: { readonly trackers: string, readonly transports: readonly ['websocket'] }

  /**
   * Takes a peer offline. Its connections to the other members, the tracker and the store break, and new ones fail.
   * @throws `invalid_argument` if the peer is not an open peer of this network.
   * @example
   * ```js
   * network.disconnect(peer)
   * ```
   */
  disconnect (peer: Easypeers): void

  /**
   * Brings a peer back online. It reconnects at once, as in a browser whose network returns.
   * @throws `invalid_argument` if the peer is not an open peer of this network.
   * @example
   * ```js
   * network.reconnect(peer)
   * ```
   */
  reconnect (peer: Easypeers): void

  /**
   * Ends all peers of this network, without waiting for their messages, and forgets the stored documents.
   * @example
   * ```js
   * await network.close()
   * ```
   */
  close (): Promise<void>
}

/**
 * Creates a network in which real peers meet in memory. It needs no tracker, no native peer and no socket. It runs in Node, also
 * with jsdom.
 * @example
 * ```js
 * import Easypeers from 'easypeers'
 * import { createTestNetwork } from 'easypeers/testing'
 *
 * const network = createTestNetwork()
 * const anna = new Easypeers('room', { ...network.options, name: 'Anna' })
 * ```
 */
export function createTestNetwork (): TestNetwork
