// Downloads the WebAssembly synchronously, for code that cannot await it.

/** @param {URL} url */
export function download (url) {
  const request = new XMLHttpRequest()
  request.open('GET', url, false)
  // A synchronous request can only return text: each byte is the low half of a character.
  request.overrideMimeType('text/plain; charset=x-user-defined')
  request.send()
  if (request.status !== 200) throw new Error(`status ${request.status}`)
  return Uint8Array.from(request.responseText, character => character.charCodeAt(0) & 0xff)
}
