// One member of a room, as the test steers it.
/* global apps */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { until } from '../harness.mjs'
import * as app from './app.mjs'

export class Member {
  arrivals = 0
  /** What each story's `arrive` has returned at the last arrival. */
  seen = new Map()
  #closed

  constructor (room, name, place) {
    Object.assign(this, { room, name, place })
  }

  /** Names this member's latest arrival. */
  get visit () { return `${this.name} (arrival ${this.arrivals})` }

  /** Calls the function inside the member, with its `app` and the argument. */
  run (call, argument = null) {
    if (this.place.apps) return this.place.apps.run(this.name, String(call), argument)
    return this.place.page.evaluate(([name, source, argument]) => (0, eval)(`(${source})`)(apps[name], argument), [this.name, String(call), argument])
  }

  until (what, call) {
    return until(`${this.name}: ${what}`, () => this.run(call)).catch(async error => {
      const facts = await this.run(({ peer, pending }) => [peer.status(), peer.members().map(({ name }) => name), [...pending].map(({ name }) => name)])
      throw new Error(`${error.message}. Its status, members and unfinished stories: ${JSON.stringify(facts)}`)
    })
  }

  async arrive (how = {}) {
    const { room, name } = this
    this.arrivals++
    const options = room.optionsOf(name)
    const arrival = { ...how, topic: room.topic, name, visit: this.visit, keep: room.trackers.keep ?? true, options }
    this.address = await (this.place.apps?.arrive(arrival) ?? this.place.page.evaluate(app.arrive, arrival))
    if (how.isVisitor) await this.close()
    await this.until('the arrival ends', ({ pending }) => pending.size === 0)
    const seen = await this.run(({ seen }) => seen)
    this.seen = new Map(room.stories.map((story, at) => [story, seen[at]]))
  }

  /** WebDriver runs one script at a time, so no script waits for the end. */
  close () {
    const start = `app => { (${app.close})(app.name).then(() => { app.isClosed = true }) }`
    return this.#closed ??= (this.place.apps?.close(this.name) ?? this.run(start)).then(() => this.until('it closes', ({ isClosed }) => isClosed))
  }

  /** Stands still for so long, and arrives again at the moment of waking. */
  async sleep (ms, meanwhile) {
    const night = () => delay(ms).then(meanwhile)
    const { child } = this.place
    if (child) {
      child.kill('SIGSTOP')
      await Promise.all([this.arrive(), night().finally(() => child.kill('SIGCONT'))])
      return
    }
    const server = createServer((_, response) => night().finally(() => response.writeHead(200, { 'access-control-allow-origin': '*', connection: 'close' }).end()))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    await this.arrive({ sleepUrl: `http://127.0.0.1:${server.address().port}/` }).finally(() => server.close())
  }

  async leaveAndGoBack (meanwhile) {
    const { page, cachesPages, navigatesByDriver } = this.place
    const shows = path => until(`the tab shows ${path}`, () => page.evaluate(path => location.pathname === path && globalThis.ready, path).catch(() => false))
    this.room.lab.site.write('/other.html', '<!doctype html><link rel="icon" href="data:,"><script>onload = () => { ready = true }</script>')
    // delivery.md promises this warning if the provider happens to wait for a receipt.
    this.room.expected.push(/the page is left, and \d+ messages? may not have arrived/)
    if (navigatesByDriver) await page.goto(`${this.room.lab.site.url}/other.html`)
    else await page.evaluate(() => { setTimeout(() => { location.href = '/other.html' }) })
    await shows('/other.html')
    await this.room.anna.until('Ben leaves', ({ peer }) => peer.members().length === 0)
    await meanwhile()
    if (navigatesByDriver) await page.goBack()
    else await page.evaluate(() => { setTimeout(() => history.back()) })
    await shows('/peer.html')
    if (!await page.evaluate(() => 'apps' in globalThis)) {
      assert.ok(!cachesPages, 'the browser has loaded the page again')
      await this.room.install(this.place)
    }
    await this.arrive()
  }
}
