// Plays absences of a page in Chromium.
//
//   node tests/bench/healing/absences.mjs [TEXT]     plays the absences whose names contain the text, and prints a table
import { Lab } from '../../browser/harness.mjs'
import { playAbsence } from '../../browser/rooms/absence.mjs'

const APP_SWITCH = { isHidden: true, losesSockets: true }
const FALLBACK = { transports: ['websocket'] }

const ABSENCES = {
  'a hidden guest of 2, 6 s': { members: 2, victim: 1, seconds: 6, ...APP_SWITCH },
  'a hidden host of 2, 4 s': { members: 2, victim: 0, seconds: 4, ...APP_SWITCH },
  'a hidden host of 3, 10 s': { members: 3, victim: 0, seconds: 10, ...APP_SWITCH },
  'a hidden guest of 3, 22 s': { members: 3, victim: 2, seconds: 22, ...APP_SWITCH },
  'a hidden host of 2, 30 s': { members: 2, victim: 0, seconds: 30, ...APP_SWITCH },
  'a hidden guest of 2 on the fallback, 6 s': { members: 2, victim: 1, seconds: 6, ...APP_SWITCH, options: FALLBACK },
  'a visible host of 2 loses its sockets, 3 s': { members: 2, victim: 0, seconds: 3, losesSockets: true },
  'a visible host of 2 keeps its sockets, 20 s': { members: 2, victim: 0, seconds: 20 },
  'a hidden guest of 2 with hostTimeout, 4 s': { members: 2, victim: 1, seconds: 4, isHidden: true, options: { hostTimeout: 3000 } }
}

/** @param {Awaited<ReturnType<typeof playAbsence>>} outcome */
const describe = ({ lost, isInOrder, leave, newHost, actsAfterSuccessor, back, host, errors }) => [
  lost > 0 && `**${lost} lost**`,
  !isInOrder && '**out of order**',
  actsAfterSuccessor && '**two hosts**',
  errors.length > 0 && `**${errors.join(', ')}**`,
  leave !== undefined && `leave ${leave} s`,
  newHost !== undefined && `new host ${newHost} s`,
  newHost === undefined && host !== 0 && '**the guest takes over**',
  `back ${back} s`
].filter(Boolean).join(', ')

const lab = await new Lab().start({ throttled: true })
console.log('| Absence | Outcome |\n| --- | --- |')
for (const [name, absence] of Object.entries(ABSENCES).filter(([name]) => name.includes(process.argv[2] ?? ''))) {
  console.log(`| ${name} | ${describe(await playAbsence(lab, absence))} |`)
}
await lab.stop()
