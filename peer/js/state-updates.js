// Runs the functions of `state.update`, and runs them again when another member's write has come
// first. Rust decides which functions have to run, and names them by their *slots*. This module
// keeps the functions. peer/core/src/state/tables/updates.rs explains why each counts exactly once.
import { failure } from './errors.js'
import { jsonOf } from './values.js'

/** @typedef {(value: any) => any} Change */
/** @typedef {[key: string, json: string | null, ...slots: number[]]} Read */

/** Whether the function of an update is running, on any state. */
let isUpdating = false

/** Refuses a write from inside the function of an update, because each run would repeat it. */
export function refuseNesting () {
  if (isUpdating) throw failure('bad_value', 'the function of update may run again, so it must not write to a state. Write after update has returned')
}

/**
 * Runs one function. Returns its result, and the JSON of that if it differs from the input.
 * @param {Change} change @param {string | null} json
 * @returns {[value: unknown, json?: string]}
 */
function run (change, json) {
  const old = json === null ? undefined : JSON.parse(json)
  // The function may change its argument in place.
  const oldJson = JSON.stringify(old)
  let value
  isUpdating = true
  try {
    value = change(old)
  } finally {
    isUpdating = false
  }
  if (typeof value?.then === 'function') {
    // The caller gets our error, so a later failure of the function must not end the process as well.
    value.then(undefined, () => {})
    throw failure('bad_value', 'the function of update has returned a promise. It must not be async: await what it needs first')
  }
  if (value === undefined && old === undefined) return [undefined]
  if (value === undefined) throw failure('bad_value', 'the function of update has returned undefined. Return the new value, or call delete to remove the key')
  const newJson = jsonOf('the value', value)
  return newJson === oldJson ? [value] : [value, newJson]
}

/**
 * @param {(verb: 'read' | 'update' | 'due' | 'rerun', key?: string, after?: number, body?: string) => any} call calls Rust about one state
 * @param {() => void} onWritten
 * @param {(error: Error) => void} onError called for an update that could not run again
 */
export function createUpdates (call, onWritten, onError) {
  /** @type {Change[]} */
  const functions = []

  /** Not reported at once, because a listener might write while the update is in progress. @param {string} key @param {any} cause */
  const skip = (key, cause) => queueMicrotask(() => {
    onError(failure('bad_value', `an update of "${key}" could not run again, and is skipped: ${cause?.message ?? cause}`, { cause }))
  })

  /** Runs the earlier functions whose results a value lacks. Returns the new JSON if any has changed the value. @param {Read} read */
  function catchUp ([key, json, ...slots]) {
    let changed
    for (const slot of slots) {
      try {
        changed = run(functions[slot], changed ?? json)[1] ?? changed
      } catch (error) {
        skip(key, error)
      }
    }
    return changed
  }

  return {
    /** Runs a new function, writes its result and returns it. @param {string} key @param {Change} change */
    add (key, change) {
      refuseNesting()
      const read = call('read', key)
      if (!read) throw failure('closed', 'the peer is closed')
      const caughtUp = catchUp(read)
      const [value, json = caughtUp] = run(change, caughtUp ?? read[1])
      const slot = call('update', key, 0, json)
      if (slot === false) throw failure('closed', 'the peer is closed')
      if (slot !== null) functions[slot] = change
      if (slot !== null || json !== undefined) onWritten()
      return value
    },

    /** Runs all functions again whose results are missing. */
    rerun () {
      if (functions.length === 0) return
      for (let read; (read = call('due'));) {
        const json = catchUp(read)
        try {
          if (call('rerun', read[0], 0, json) !== false && json !== undefined) onWritten()
        } catch (error) {
          skip(read[0], error)
        }
      }
    }
  }
}
