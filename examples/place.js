// What the example pages share. Open one as `?tracker=wss://tracker.example#my-topic` to meet elsewhere.

export const trackers = new URLSearchParams(location.search).get('tracker') ?? 'ws://localhost:3000'

/** @param {string} example */
export const topicOf = example => decodeURIComponent(location.hash.slice(1)) || `example ${example}`

/** @param {string} id */
export const byId = id => /** @type {HTMLElement} */ (document.getElementById(id))

// Most examples import the package with `import()`, so they paint while its WebAssembly is on its way. That download may fail.
addEventListener('easypeers:loaderror', event => {
  event.preventDefault()
  const button = Object.assign(document.createElement('button'), { textContent: 'The download has failed. Try again', title: event.error.message })
  button.onclick = () => {
    button.remove()
    event.retry()
  }
  document.body.prepend(button)
})
