// What docs/absences.md promises, in Chromium: a page is frozen while its sockets close, as on a phone.
/* global easypeers, media, streams */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Lab, until } from '../harness.mjs'
import { playAbsence } from './absence.mjs'

const options = { timeout: 180_000 }
const lab = new Lab()
before(() => lab.start({ throttled: true }))
after(() => lab.stop())

const play = (members, absence) => playAbsence(lab, { members, isHidden: true, losesSockets: true, ...absence })
const NO_HARM = { lost: 0, isInOrder: true, actsAfterSuccessor: false, errors: [] }

function assertHas (outcome, expected) {
  assert.deepEqual(Object.fromEntries(Object.keys(expected).map(key => [key, outcome[key]])), expected, JSON.stringify(outcome))
}

async function startCall (origin) {
  const { Media } = await import(`${origin}easypeers-media.mjs`)
  globalThis.streams = { begun: 0, ended: 0 }
  globalThis.media = new Media(easypeers).on('stream', () => streams.begun++).on('streamend', () => streams.ended++)
  const canvas = document.createElement('canvas')
  setInterval(() => canvas.getContext('2d').fillRect(0, 0, 9, 9), 200)
  media.addStream(canvas.captureStream())
}

test('a guest switches apps for six seconds: nobody leaves, nothing is lost, and the call goes on', options, async () => {
  const outcome = await play(2, {
    victim: 1,
    seconds: 6,
    async prepare (pages) {
      for (const { page } of pages) await page.evaluate(startCall, lab.tracker.http)
      for (const { page } of pages) await until('the call has begun', () => page.evaluate(() => streams.begun))
    },
    async finish (pages) {
      for (const { page } of pages) assert.deepEqual(await page.evaluate(() => streams), { begun: 1, ended: 0 })
    }
  })
  assertHas(outcome, { ...NO_HARM, leave: undefined, ownLeaves: 0, host: 0 })
})

test('a guest on the fallback is away for 25 seconds, and gets what the host has sent meanwhile', options, async () => {
  const outcome = await play(2, { victim: 1, seconds: 25, options: { transports: ['websocket'] } })
  assertHas(outcome, { ...NO_HARM, ownLeaves: 0, host: 0 })
  assert.ok(outcome.leave > 10, JSON.stringify(outcome))
})

test('a visible host that was replaced while it was frozen does not act again', options, async () => {
  assertHas(await play(3, { victim: 0, seconds: 8, isHidden: false }), { ...NO_HARM, host: 1 })
})
