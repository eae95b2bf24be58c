// Turns a status that needs the developer's attention into one error. The peer keeps trying, so the same status
// comes again and again. Each code is reported once, and again only after the peer has been well.
import { failure } from './errors.js'

/** @typedef {import('easypeers').Status} Status */

/** Milliseconds for which a status must last if it may pass by itself, as it does when a tracker restarts. */
const PATIENCE = 5000

/** For each code: how long it must last, and the cure if the reason does not name it. @type {Record<string, [number, string?]>} */
const FAILURES = {
  password_mismatch: [0, 'Check that all members use the same password or key.'],
  tracker_refused: [0, 'Check the option "token" or "pass", and the access settings of the tracker.'],
  token_failed: [0],
  removed: [0, 'The peer returns if your backend issues a new pass.'],
  pass_failed: [PATIENCE],
  no_tracker: [PATIENCE, 'Check that the tracker runs, and that the option "trackers" has its URL.'],
  identity_in_use: [PATIENCE],
  wrong_clock: [PATIENCE],
  no_network: [PATIENCE],
  link_failed: [PATIENCE, "Open the tracker's /check on both devices."]
}

/** Reasons that name their own cure: a server has answered, or the peer has only an identifier. @type {Record<string, RegExp>} */
const HAS_CURE = { no_tracker: /certificate|TLS|header|has moved/, password_mismatch: /identifier/ }

const WELL = ['connected', 'alone', 'few_links']

export class Failures {
  #report
  /** @type {Set<string>} */
  #reported = new Set()
  /** @type {Status | undefined} */
  #status
  /** @type {any} */
  #timer
  /** What the option `token` or `pass` threw last. @type {unknown} */
  tokenError

  /** @param {(error: Error & { code: string }) => void} report */
  constructor (report) {
    this.#report = report
  }

  /** @param {Status} [status] none while the peer is not meant to be connected */
  note (status) {
    const isNew = status?.code !== this.#status?.code
    this.#status = status
    if (!isNew) return
    clearTimeout(this.#timer)
    if (!status) return
    if (WELL.includes(status.code)) this.#reported.clear()
    if (!FAILURES[status.code]) return
    const [patience] = FAILURES[status.code]
    if (patience === 0) return this.#tell()
    this.#timer = setTimeout(() => this.#tell(), patience)
    this.#timer.unref?.()
  }

  /** A peer that cannot link to the other members becomes the host of a room that looks empty, so it says why at once. */
  onHost () {
    if (this.#status?.code === 'link_failed' || this.#status?.code === 'no_network') this.#tell()
  }

  #tell () {
    if (!this.#status || this.#reported.has(this.#status.code)) return
    const { code, reason } = this.#status
    const cure = !HAS_CURE[code]?.test(reason) && FAILURES[code][1]
    this.#reported.add(code)
    this.#report(failure(code, cure ? `${reason}. ${cure}` : `${reason}.`, code === 'token_failed' || code === 'pass_failed' ? { cause: this.tokenError } : {}))
  }
}
