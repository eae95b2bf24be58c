// The event emitter behind peers, channels, states and transfers.
import { callable } from './checks.js'
import { unknown, warnOnce } from './warnings.js'

/** @typedef {{ callback: Function, once: boolean }} Listener */

/**
 * Reports an error of the program's own code as uncaught, without stopping the caller.
 * @param {unknown} error
 */
export const report = error => queueMicrotask(() => { throw error })

export class Listeners {
  #names
  #onListener
  /**
   * Each list is replaced rather than changed, so listeners can be added and removed while an event is emitted.
   * @type {Map<string, Listener[]>}
   */
  #lists = new Map()

  /** @param {string[]} names the events that exist @param {(name: string) => void} [onListener] called when a listener has been added */
  constructor (names, onListener) {
    this.#names = names
    this.#onListener = onListener
  }

  /** @param {string} name @param {Function} callback @param {boolean} once */
  add (name, callback, once) {
    callable('a listener', callback)
    // Never warn about 'error', because the helpers `once` and `on` of node:events always listen
    // for it too.
    if (!this.#names.includes(name) && name !== 'error') warnOnce(unknown('event', String(name), this.#names))
    this.#lists.set(name, [...this.#lists.get(name) ?? [], { callback, once }])
    this.#onListener?.(name)
  }

  /** Removes a listener, or all listeners of the event if there is no callback. @param {string} name @param {Function} [callback] */
  remove (name, callback) {
    this.#retain(name, other => !!callback && other.callback !== callback)
  }

  /** @param {string} name */
  has (name) { return !!this.#lists.get(name)?.length }

  clear () { this.#lists.clear() }

  /**
   * Calls the listeners of an event, and returns whether there were any.
   * @param {unknown} target
   * @param {string} name
   * @param {unknown[]} values
   */
  emit (target, name, ...values) {
    const listeners = this.#lists.get(name) ?? []
    for (const listener of listeners) {
      if (listener.once) this.#retain(name, other => other !== listener)
      try {
        listener.callback.apply(target, values)
      } catch (error) {
        report(error)
      }
    }
    return listeners.length > 0
  }

  /** @param {string} name @param {(listener: Listener) => boolean} wanted */
  #retain (name, wanted) {
    this.#lists.set(name, (this.#lists.get(name) ?? []).filter(wanted))
  }
}
