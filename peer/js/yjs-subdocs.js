// Warns about subdocuments that are in use without a provider. Yjs leaves their content out of the parent's updates, so it is
// neither sent nor saved.

/** How long an application may take to give a subdocument a provider of its own. */
const PROVIDER_GRACE_PERIOD_MS = 1000

const ADVICE = 'a Yjs subdocument has no provider, so its content is neither sent nor saved. ' +
  'Give each one its own: new EasypeersProvider(provider.peer, subdoc, { channel: subdoc.guid }), with "keep" if the parent has it.'

/**
 * Watches the subdocuments of a document. Returns the function that checks for the last time and stops watching.
 * @param {import('yjs').Doc} doc
 * @param {(subdoc: import('yjs').Doc) => boolean} hasProvider
 * @param {(message: string) => void} warn
 */
export function watchSubdocs (doc, hasProvider, warn) {
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer
  function check () {
    clearTimeout(timer)
    timer = undefined
    if ([...doc.subdocs].some(subdoc => subdoc.shouldLoad && !hasProvider(subdoc))) warn(ADVICE)
  }
  const checkSoon = () => { timer ??= setTimeout(check, PROVIDER_GRACE_PERIOD_MS) }
  doc.on('subdocs', checkSoon)
  if (doc.subdocs.size > 0) checkSoon()
  return () => {
    doc.off('subdocs', checkSoon)
    if (timer) check()
  }
}
