// Chooses rows of settings, and runs all stories in each. `PROMISES='passes, WebKit'` runs the one row with these settings instead.
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { makeKeys } from '../accounts.mjs'
import { Lab } from '../harness.mjs'
import { Room } from './room.mjs'
import { dimensions, impossible } from './settings.mjs'
import { stories } from './stories.mjs'

const isPossible = names => !impossible.some(([some, others]) => some.some(it => names.includes(it)) && others.some(it => names.includes(it)))
const allRows = Object.values(dimensions)
  .reduce((rows, settings) => rows.flatMap(row => Object.keys(settings).map(name => [...row, name])), [[]])

export const singles = names => names.map(name => [name])
export const pairs = names => names.flatMap((name, at) => names.slice(at + 1).map(other => [name, other]))

/** Picks rows until each possible single or pair is in one, always the row that adds the most. */
function cover (partsOf) {
  const candidates = allRows.filter(isPossible)
  const missing = new Set(allRows.flatMap(partsOf).filter(isPossible).map(String))
  const gain = row => partsOf(row).filter(part => missing.has(String(part))).length
  const rows = []
  while (missing.size > 0) {
    const best = candidates.reduce((best, row) => gain(row) > gain(best) ? row : best)
    assert.ok(gain(best) > 0, `no row has these settings, so list them as impossible: ${[...missing].join('; ')}`)
    for (const part of partsOf(best)) missing.delete(String(part))
    rows.push(best)
  }
  return rows
}

function rowWith (wish) {
  const row = allRows.filter(isPossible).find(row => wish.split(',').every(name => row.includes(name.trim())))
  return row ?? assert.fail(`PROMISES: no row has "${wish}". promises/settings.mjs names the settings.`)
}

/** Returns `atEnd`, and a function that runs what was registered with it in reverse order. */
function cleanups () {
  const steps = []
  const end = async () => {
    const failures = []
    while (steps.length > 0) await Promise.resolve().then(steps.pop()).catch(error => failures.push(error))
    assert.deepEqual(failures, [])
  }
  return [step => { steps.push(step) }, end]
}

async function play (t, room) {
  await room.start()
  await room.row.arrival.run(room)
  await t.test('arriving causes no warning and no error', async () => assert.deepEqual(await room.takeProblems(), []))
  for (const story of room.stories) {
    await t.test(story.name, async () => {
      const seen = Object.fromEntries(room.everybody.map(({ name, seen }) => [name, seen.get(story)]))
      assert.deepEqual(Object.entries(seen).filter(([, result]) => result?.failure), [])
      await story.check(room, seen)
      assert.deepEqual(await room.takeProblems(), [])
    })
  }
}

/** @param partsOf `singles` or `pairs` */
export function runTable (partsOf) {
  const [lab, started, [atLast, endAll]] = [new Lab(), {}, cleanups()]
  const shared = (name, start) => started[name] ??= start(atLast)
  // Rows mostly wait.
  describe('the promises of the manual', { concurrency: 2 }, () => {
    let keys
    before(async () => {
      await lab.start({ throttled: true, args: ['--no-stun'] })
      atLast(() => lab.stop())
      keys = makeKeys(await lab.nodeFolder())
    })
    after(endAll)
    for (const names of process.env.PROMISES?.split(';').map(rowWith) ?? cover(partsOf)) {
      const row = Object.fromEntries(Object.entries(dimensions).map(([dimension, settings], at) => [dimension, settings[names[at]]]))
      test(names.join(', '), { timeout: 600_000 }, async t => {
        const [atEnd, end] = cleanups()
        t.after(end)
        await play(t, new Room({ lab, keys, shared, atEnd }, row, stories.filter(({ needs }) => !needs || needs(row))))
      })
    }
  })
}
