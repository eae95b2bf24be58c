// An end of a line in Node: native.mjs PACKAGE TRACKER. It runs the steps that its parent sends, one at a time.
import { createRequire } from 'node:module'
import { stepsOf } from './steps.mjs'

const [folder, tracker] = process.argv.slice(2)
const steps = stepsOf(createRequire(import.meta.url)(`${folder}/node.cjs`), tracker)
process.on('message', async ([name, ...values]) => process.send({ result: await steps[name](...values) }))
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
