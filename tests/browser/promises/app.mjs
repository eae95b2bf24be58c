// The application that every member runs. These functions are sent to browsers and to Node as text, so they can use only globals.
/* global apps, stories, library, problems */

/** Prepares a tab or a process. `sources` has the text of each story's functions. */
export async function prepare (sources) {
  globalThis.library = globalThis.installed ?? await import(`${location.hash.slice(1)}easypeers.mjs`)
  // The bundle of Yjs looks for the class here.
  globalThis.easypeers = { constructor: library.Easypeers }
  globalThis.stories = sources.map(source => (0, eval)(`({ ${source} })`))
  globalThis.apps = {}
  globalThis.problems = []
  console.warn = (...words) => problems.push(`warning: ${words.join(' ')}`)
  globalThis.addEventListener?.('error', ({ message }) => problems.push(`uncaught: ${message}`))
  globalThis.addEventListener?.('unhandledrejection', ({ reason }) => problems.push(`unhandled: ${reason}`))
}

/**
 * Enters the room, or returns to it, and runs `arrive` of all stories at once. `app.seen` resolves to their results.
 * With `sleepUrl`, the tab first stands still until that URL answers.
 */
export async function arrive ({ topic, name, visit, isVisitor, keep, sleepUrl, options: { passUrl, ...options } }) {
  if (sleepUrl) {
    const request = new XMLHttpRequest()
    request.open('GET', sleepUrl, false)
    request.send()
  }
  if (!apps[name]) {
    const pass = async ({ topic, address }) => {
      const response = await fetch(`${passUrl}?${new URLSearchParams({ topic, address })}`)
      if (!response.ok) throw new Error(`status ${response.status}`)
      return response.text()
    }
    const peer = passUrl ? await library.Easypeers.login(topic, { ...options, name, pass }) : new library.Easypeers(topic, { ...options, name })
    const watch = source => {
      source.on('error', ({ code, message, cause }) => problems.push(`error of ${name}: ${code}: ${message} ${cause?.code ?? ''}`))
      return source
    }
    /** Waits as the manual advises: for `loaded` at first, and for `current` after a sleep. */
    const ready = async document => {
      await document.loaded
      while (apps[name].hasReturned && !document.current) await new Promise(resolve => document.once('current', resolve))
    }
    apps[name] = { name, peer: watch(peer), keep, watch, ready }
    for (const story of stories) story.start?.(apps[name])
  }
  const app = Object.assign(apps[name], { visit, hasReturned: 'seen' in apps[name] })
  const run = async story => !isVisitor || story.includesVisitors ? await story.arrive?.(app) ?? null : null
  app.pending = new Set(stories)
  app.seen = Promise.all(stories.map(story => run(story).catch(error => ({ failure: `${error.code}: ${error.message}` })).finally(() => app.pending.delete(story))))
  return app.peer.address
}

/** Closes as an application does that has a provider. */
export async function close (name) {
  const { seen, provider, peer } = apps[name]
  await seen
  await provider?.destroy()
  await peer.close()
}
