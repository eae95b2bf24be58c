// The demo page's map, which draws the room's peers as nodes and their connections as links. It is
// a canvas that fills the viewport, and draws on the *stage*, the part that no panel covers. The
// map is given nodes and links, and knows nothing of Easypeers. Nothing is drawn while nothing
// changes, or while the tab is hidden.
//
// It also handles the input: zooming and panning, a click on a node, and the button in the middle
// of a link that cuts it. A `Dot` is a drawn node, and a `Line` a drawn link.
import { select } from 'd3-selection'
import { zoom as createZoom, zoomIdentity, zoomTransform } from 'd3-zoom'
import { CUT_BUTTON_RADIUS_PX, HOP_MS, STATIC_HIGHLIGHT_MS, Painter, between, zoomed } from './paint.js'
import { Scene } from './scene.js'

/** @typedef {ReturnType<typeof createMap>} MeshMap */
/** @typedef {import('./scene.js').Dot} Dot */
/** @typedef {import('./scene.js').Line} Line */

/** A pointer within this distance of a node hits it. The area is as large as a fingertip. */
const HIT_RADIUS_PX = 22
/** The time in which a moving node covers about two thirds of its remaining distance. */
const GLIDE_MS = 220
/** In a burst of messages, only the newest hops are animated. */
const MAX_ANIMATED_HOPS = 600

const reducedMotion = matchMedia('(prefers-reduced-motion: reduce)')

/**
 * Creates the map. `onNode` gets the clicked peer, unless that is the visitor's own.
 * `onLink` gets the ends of a link that the user wants to cut.
 * @param {{ canvas: HTMLCanvasElement, stage: HTMLElement, fit: HTMLElement }} elements `fit` is a button that ends the zoom
 * @param {{ onNode: (id: string) => void, onLink: (a: string, b: string) => void }} listeners for clicks
 */
export function createMap ({ canvas, stage, fit }, { onNode, onLink }) {
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext('2d'))
  const painter = new Painter(context)
  const scene = new Scene()
  /**
   * What is drawn on top of the mesh. A *hop* is the animation of a message on one link.
   * @type {Pick<import('./paint.js').Frame, 'hops' | 'files' | 'selected' | 'hovered'>}
   */
  const marks = { hops: [], files: [], selected: null, hovered: null }
  let box = stage.getBoundingClientRect()
  let frame = 0
  let timer = 0
  let drawnAt = 0

  function draw () {
    const now = performance.now()
    const isStill = reducedMotion.matches
    // The step depends on the elapsed time, so an animation takes equally long on a slow device.
    const part = isStill ? 1 : 1 - Math.exp(-Math.min(now - drawnAt, 100) / GLIDE_MS)
    frame = 0
    drawnAt = now
    marks.hops = marks.hops.filter(({ start }) => now - start < (isStill ? STATIC_HIGHLIGHT_MS : HOP_MS))
    const isGliding = scene.advance(box, now, part)
    context.clearRect(0, 0, canvas.clientWidth, canvas.clientHeight)
    if (!painter.paint({ scene, now, isStill, stage: box, zoom: zoomTransform(canvas), ...marks }) && !isGliding) return
    // With reduced motion nothing is animated, but highlights must still disappear in time.
    if (isStill) timer = window.setTimeout(requestDraw, 250)
    else requestDraw()
  }

  function requestDraw () {
    clearTimeout(timer)
    if (!frame && !document.hidden) frame = requestAnimationFrame(draw)
  }

  function resize () {
    box = stage.getBoundingClientRect()
    canvas.width = Math.round(canvas.clientWidth * devicePixelRatio)
    canvas.height = Math.round(canvas.clientHeight * devicePixelRatio)
    context.scale(devicePixelRatio, devicePixelRatio)
    // A new size clears the canvas, and waiting for the next frame would flicker.
    cancelAnimationFrame(frame)
    draw()
  }

  /**
   * Returns the item that is nearest to a point, if it is within the hit radius.
   * @template Thing
   * @param {Thing[]} things @param {(thing: Thing) => import('./layout.js').Point} placeOf @param {number} x @param {number} y
   */
  function nearest (things, placeOf, x, y) {
    const zoom = zoomTransform(canvas)
    /** @type {{ thing: Thing | null, distance: number }} */
    let found = { thing: null, distance: HIT_RADIUS_PX }
    for (const thing of things) {
      const place = zoomed(zoom, placeOf(thing))
      const distance = Math.hypot(place.x - x, place.y - y)
      if (distance < found.distance) found = { thing, distance }
    }
    return found
  }

  /** @param {number} x @param {number} y */
  const dotAt = (x, y) => nearest([...scene.dots.values()].filter(({ gone }) => !gone), dot => dot, x, y).thing

  /**
   * Returns the node or link under the pointer. It finds only links of this tab's peers, because others cannot be cut.
   * @param {MouseEvent} event
   */
  function find ({ clientX: x, clientY: y }) {
    const dot = dotAt(x, y)
    const lines = dot ? [] : [...scene.lines.values()].filter(({ from, to, gone, isEnding }) => !gone && !isEnding && (from.node.isLocal || to.node.isLocal))
    const { thing: line, distance } = nearest(lines, ({ from, to }) => between(from, to, 0.5), x, y)
    return { dot, line, isOnHandle: distance <= CUT_BUTTON_RADIUS_PX + 3 }
  }

  /** @param {Dot | Line | null} thing */
  function hover (thing) {
    if (thing !== marks.hovered) requestDraw()
    marks.hovered = thing
  }

  canvas.addEventListener('click', event => {
    const { dot, line, isOnHandle } = find(event)
    if (line && isOnHandle && line === marks.hovered) return onLink(line.from.node.id, line.to.node.id)
    // A touch screen has no hover, so the first tap shows the button and the second cuts the link.
    hover(line)
    if (dot && !dot.node.isMe) onNode(dot.node.id)
  })
  canvas.addEventListener('pointermove', event => {
    const { dot, line, isOnHandle } = find(event)
    canvas.style.cursor = dot || isOnHandle ? 'pointer' : ''
    canvas.title = dot?.node.label ?? (isOnHandle ? 'Cut this link' : '')
    hover(dot ?? line)
  })
  // A touch fires this event right after each tap, which must not hide the button.
  canvas.addEventListener('pointerleave', ({ pointerType }) => { if (pointerType === 'mouse') hover(null) })

  /** @type {import('d3-zoom').ZoomBehavior<HTMLCanvasElement, unknown>} */
  const zoom = createZoom()
  const surface = select(canvas)
  const reset = () => zoom.transform(surface, zoomIdentity)
  surface.call(zoom.scaleExtent([0.5, 8]).clickDistance(4).on('zoom', ({ transform }) => {
    fit.hidden = transform === zoomIdentity
    requestDraw()
  })).on('dblclick.zoom', null)
  fit.addEventListener('click', () => {
    reset()
    canvas.focus()
  })
  canvas.addEventListener('keydown', ({ key, ctrlKey, metaKey }) => {
    if (ctrlKey || metaKey) return
    const factor = { '+': 1.4, '=': 1.4, '-': 1 / 1.4 }[key]
    const way = { ArrowLeft: [1, 0], ArrowRight: [-1, 0], ArrowUp: [0, 1], ArrowDown: [0, -1] }[key]
    const step = 60 / zoomTransform(canvas).k
    if (factor) zoom.scaleBy(surface, factor, [box.x + box.width / 2, box.y + box.height / 2])
    if (way) zoom.translateBy(surface, way[0] * step, way[1] * step)
    if (key === '0') reset()
  })

  const sizes = new ResizeObserver(resize)
  for (const watched of [canvas, stage]) sizes.observe(watched)
  document.addEventListener('visibilitychange', requestDraw)
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => {
    painter.readStyle()
    requestDraw()
  })

  return {
    /**
     * @param {import('./scene.js').Node[]} nodes
     * @param {import('./scene.js').Link[]} links
     * @param {boolean} isHealing whether to highlight the links that change
     */
    show (nodes, links, isHealing) {
      if (scene.update(nodes, links, isHealing, performance.now())) requestDraw()
    },

    /** Shows a message that goes along these paths, which begin at its author. @param {string[][]} paths */
    flow (paths) {
      if (document.hidden) return
      const now = performance.now()
      const hops = new Map(paths.flatMap(path => path.map((to, at) =>
        [to, { from: path[Math.max(0, at - 1)], to, start: now + (reducedMotion.matches ? 0 : Math.max(0, at - 1) * HOP_MS) }])))
      marks.hops = [...marks.hops, ...hops.values()].slice(-MAX_ANIMATED_HOPS)
      requestDraw()
    },

    /**
     * Shows the progress of file transfers along their paths.
     * @param {import('./paint.js').Progress[]} files
     */
    showFiles (files) {
      if (files.length || marks.files.length) requestDraw()
      marks.files = files
    },

    /** @param {string | null} id */
    select (id) {
      marks.selected = id
      requestDraw()
    },

    /** Highlights a node as if the pointer were over it. @param {string | undefined} id */
    point: id => hover(scene.dots.get(id ?? '') ?? null),

    /** @param {number} x @param {number} y */
    nodeAt: (x, y) => dotAt(x, y)?.node.id,

    /**
     * Returns a node's position on the screen.
     * @param {string} id
     */
    placeOf (id) {
      const dot = scene.dots.get(id)
      // A node has no place before its first frame.
      return dot && !Number.isNaN(dot.x) ? zoomed(zoomTransform(canvas), dot) : undefined
    }
  }
}
