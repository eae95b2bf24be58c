// What the hooks for React show of a state or a Yjs provider besides its public properties. They reach it through `object[HEALTH]`, and
// it is no part of the API. Listening for `error` would not do: a component may mount after the failure, no event says that it is over,
// and a listener would silence the console's warning.

export const HEALTH = Symbol.for('easypeers health')

/** Errors that stay true although later changes are saved. */
const LASTING = ['bad_record', 'diverged', 'too_long']

/** @typedef {ReturnType<typeof createHealth>} Health */

/** @param {() => boolean} isLoaded */
export function createHealth (isLoaded) {
  const health = {
    isLoaded,
    /** The last failure, until it is over. @type {(Error & { code?: string }) | null} */
    error: null,
    /** @type {Set<() => void>} */
    watchers: new Set(),
    /** @param {Error | null} error */
    set (error) {
      health.error = error
      for (const watcher of [...health.watchers]) watcher()
    },
    /** The document may be loaded now. @param {boolean} isWell whether that also ends the last failure */
    progress: isWell => health.set(isWell && !LASTING.includes(health.error?.code ?? '') ? null : health.error)
  }
  return health
}
