// The package, which loads after the page can be read.
import { element } from './dom.js'

/** @type {typeof import('easypeers').Easypeers} */
export let Easypeers

/** @param {(retry: () => void) => void} onFailure shows that the download has failed. The promise waits for a try that works. */
export async function loadLibrary (onFailure) {
  addEventListener('easypeers:loaderror', event => {
    // Another try cannot cure a browser that is too old.
    if (/too old/.test(event.error.message)) return
    event.preventDefault()
    onFailure(event.retry)
  });
  ({ Easypeers } = await import('easypeers'))
}

/** @param {() => void} onclick */
export const againButton = onclick => element('button', { type: 'button', className: 'plain', onclick }, 'Try again')
