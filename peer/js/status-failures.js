// Reports an `error` when the peer's status shows a problem that needs the developer's attention,
// such as a wrong password. The peer keeps trying, so the same status recurs. Each status code is
// therefore reported once, and again only after the peer has recovered.
import { failure } from './errors.js'
import { warnOnce } from './warnings.js'

/** @typedef {import('easypeers').Status} Status */

/** How long a status must last before it is reported, if it may pass by itself, as it does when a tracker restarts. */
const GRACE_PERIOD_MS = 5000

/**
 * For each code, the milliseconds for which it must last, and advice unless the status's reason includes some.
 * @type {Record<string, [number, string?]>}
 */
const FAILURES = {
  password_mismatch: [0, 'Check that all members use the same password or key.'],
  other_version: [GRACE_PERIOD_MS],
  tracker_refused: [0, 'Check the option "token" or "pass", and the access settings of the tracker.'],
  token_failed: [0],
  removed: [0, 'The peer returns if your backend issues a new pass.'],
  pass_failed: [GRACE_PERIOD_MS],
  no_tracker: [GRACE_PERIOD_MS, 'Check that the tracker runs, and that the option "trackers" has its URL.'],
  identity_in_use: [GRACE_PERIOD_MS],
  wrong_clock: [GRACE_PERIOD_MS],
  no_network: [GRACE_PERIOD_MS],
  link_failed: [GRACE_PERIOD_MS, "Open the tracker's /check on both devices."]
}

/**
 * Matches the reasons that include their own advice: a server has answered, or the peer has only an identifier.
 * @type {Record<string, RegExp>}
 */
const HAS_OWN_ADVICE = { no_tracker: /certificate|TLS|header|has moved/, password_mismatch: /identifier/ }

/** Matches the part of a reason that names a clock which is off by too little for `wrong_clock`. */
const CLOCK_WARNING = /the clock here.* five minutes/

const HEALTHY_CODES = ['connected', 'alone', 'few_links']

export class Failures {
  #report
  /** @type {Set<string>} */
  #reported = new Set()
  /** @type {Status | undefined} */
  #status
  /** Whether the peer still had a link just before its status got its current code. */
  #wasLinked = false
  /** @type {any} */
  #timer
  /** The last error that the function `token` or `pass` has thrown. @type {unknown} */
  tokenError

  /** @param {(error: Error & { code: string }) => void} report */
  constructor (report) {
    this.#report = report
  }

  /**
   * Takes the peer's latest status. If its code is a new failure, that is reported at once or after
   * the grace period.
   * @param {Status} [status] omitted while the peer is not meant to be connected
   */
  note (status) {
    const [warning] = status?.reason.match(CLOCK_WARNING) ?? []
    if (warning) warnOnce(`${warning}.`)
    const isNew = status?.code !== this.#status?.code
    if (isNew) this.#wasLinked = Boolean(this.#status?.links)
    this.#status = status
    if (!isNew) return
    clearTimeout(this.#timer)
    if (!status) return
    if (HEALTHY_CODES.includes(status.code)) this.#reported.clear()
    if (!FAILURES[status.code]) return
    const [delayMs] = FAILURES[status.code]
    if (delayMs === 0) return this.#reportOnce()
    this.#timer = setTimeout(() => this.#reportOnce(), delayMs)
    this.#timer.unref?.()
  }

  /**
   * Call this when the peer becomes the host. A peer that cannot connect to the other members
   * becomes the host of a room that looks empty, so that failure is reported now, without the grace
   * period. A peer that has only just lost its last link keeps the grace period, because the cause
   * may be the absence of the previous host.
   */
  onHost () {
    if (this.#wasLinked) return
    if (['link_failed', 'no_network', 'other_version'].includes(this.#status?.code ?? '')) this.#reportOnce()
  }

  #reportOnce () {
    if (!this.#status || this.#reported.has(this.#status.code)) return
    const { code, reason } = this.#status
    const advice = !HAS_OWN_ADVICE[code]?.test(reason) && FAILURES[code][1]
    this.#reported.add(code)
    this.#report(failure(code, advice ? `${reason}. ${advice}` : `${reason}.`, code === 'token_failed' || code === 'pass_failed' ? { cause: this.tokenError } : {}))
  }
}
