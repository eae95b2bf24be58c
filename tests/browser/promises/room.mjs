// A room in the settings of one row of the table.
/* global problems, stories */
import { hex20 } from '../harness.mjs'
import { addYjs } from '../released.mjs'
import * as app from './app.mjs'
import { Member } from './member.mjs'
import { node } from './places.mjs'
import { moveAway } from './servers.mjs'

const sourceOf = ({ name, includesVisitors = false, start, before, arrive }) =>
  [`name: ${JSON.stringify(name)}`, `includesVisitors: ${includesVisitors}`, start, before, arrive].filter(Boolean).join(', ')

export class Room {
  topic = hex20()
  /** Anna has written before the others arrived. */
  isPrepared = false
  /** Patterns of the warnings and errors that this row causes on purpose. */
  expected = []
  everybody = []
  #places = []
  #accessOf

  /** `shared(name, start)` starts something once for all rows, and `atEnd` registers what ends with this one. */
  constructor ({ lab, keys, shared, atEnd }, row, stories) {
    Object.assign(this, { lab, keys, shared, atEnd, row, stories, args: row.access.hasPasses ? keys.args : [] })
  }

  /** Everybody who came after Anna, and those of them who came for the first time. */
  get guests () { return this.everybody.filter(member => member !== this.anna) }
  get newcomers () { return this.guests.filter(({ arrivals }) => arrivals === 1) }

  async start () {
    const { tracker, links, access, runtime } = this.row
    const { anna, others = anna, ...rest } = await tracker.start(this)
    const moved = urls => Promise.all(urls.map(url => links.trackerRoundTrip ? moveAway(this.atEnd, url, links.trackerRoundTrip) : url))
    this.trackers = { anna: await moved(anna), others: await moved(others), ...rest }
    this.#accessOf = await access.start(this)
    this.members = []
    for (const name of ['Anna', 'Ben', 'Chloe']) {
      const place = await (runtime[name] ?? node)(this)
      this.atEnd(() => place.close?.())
      this.#places.push(place)
      await this.install(place)
      this.members.push(this.member(name, place))
    }
    [this.anna, this.ben, this.chloe] = this.members
  }

  async install (place) {
    if (place.apps) return
    await place.page.evaluate(app.prepare, this.stories.map(sourceOf))
    await addYjs(place)
  }

  member (name, place) {
    this.everybody.push(new Member(this, name, place))
    return this.everybody.at(-1)
  }

  optionsOf (name) {
    const transports = this.row.links.transports(name)
    return { trackers: name === 'Anna' ? this.trackers.anna : this.trackers.others, iceServers: [], ...transports && { transports }, ...this.#accessOf(name) }
  }

  /** What happens while Anna is by herself. */
  async prepare () {
    await (this.anna.place.apps?.before('Anna') ?? this.anna.run(app => stories.forEach(story => story.before?.(app))))
    this.isPrepared = true
    await this.trackers.beforeArrival?.()
  }

  /** The unexpected warnings and errors since the last call. */
  async takeProblems () {
    const found = await Promise.all(this.#places.map(async ({ page, errors = [] }) => [...errors.splice(0), ...await page?.evaluate(() => problems.splice(0)) ?? []]))
    return found.flat().filter(problem => !this.expected.some(pattern => pattern.test(problem)))
  }
}
