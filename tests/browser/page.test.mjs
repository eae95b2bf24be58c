// The tracker's own page: what it says, every control of it, what it keeps, and how it looks.
import assert from 'node:assert/strict'
import { mkdir } from 'node:fs/promises'
import path from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import jsQR from 'jsqr'
import { Lab, hex20, newPeerId, standIn, until } from './harness.mjs'
import { clearing, nothingTwice, passwords, unfold, violations, visitor } from './visitor.mjs'

const skip = standIn ? 'the stand-in has no page of its own' : false
const lab = new Lab()
if (skip) {
  console.log(`page.test.mjs skipped: ${skip}`)
} else {
  before(() => lab.start())
  afterEach(() => lab.clean())
  after(() => lab.stop())
}

const text = (page, id) => page.locator(`#${id}`).innerText()
const status = (page, matches) => until(`the page says ${matches}`, async () => matches.test(await text(page, 'sentence')))
const says = (page, words) => until(`the page says ${words}`, async () => (await text(page, 'news')).includes(words))
const heard = (page, words) => until(`the conversation has ${words}`, async () => (await text(page, 'messages')).includes(words))
const links = page => page.evaluate(() => easypeers.wireCount)
const number = async (page, id) => {
  const shown = (await text(page, id)).trim()
  return /\d/.test(shown) ? Number(shown.replace(/[^\d.]/g, '')) : NaN
}
const numbers = async page =>
  ({ peers: await number(page, 'peers'), swarms: await number(page, 'swarms'), connections: await number(page, 'connections') })
async function shown (page) {
  await unfold(page, 'use')
  await until('the three counts are numbers', async () => Object.values(await numbers(page)).every(value => Number.isInteger(value)))
}

test('the page tells the WebSocket URL and live counts', { skip }, async () => {
  const { page } = await lab.ownPage(hex20())
  const { host } = new URL(lab.tracker.http)
  await shown(page)
  assert.equal(await text(page, 'ws-url'), `ws://${host}`)
  // Without a certificate of its own there is nothing to trust.
  assert.equal(await page.locator('a[href="trust"]').isVisible(), false)
  await until('the page itself is counted', async () => (await numbers(page)).peers >= 1)
  const quiet = await numbers(page)

  const infoHash = hex20()
  const members = [await lab.open('bittorrent-tracker'), await lab.open('bittorrent-tracker')]
  for (const { page } of members) {
    await page.evaluate(o => startClient(o), { name: 'a', announce: lab.ws, infoHash, peerId: newPeerId() })
  }
  await until('two peers, one swarm and two connections more', async () => {
    const now = await numbers(page)
    return now.peers >= quiet.peers + 2 && now.swarms >= quiet.swarms + 1 && now.connections >= quiet.connections + 2
  })
  for (const { page } of members) await page.evaluate(() => clients.a.client.destroy())
  await until('the counts fall back', async () => {
    const now = await numbers(page)
    return now.peers <= quiet.peers && now.swarms <= quiet.swarms && now.connections <= quiet.connections
  })
})

/** The text of the page's QR code. */
async function scanCode (page) {
  const code = await page.locator('#qr').evaluate(canvas => {
    const { width, height } = canvas
    return { width, height, data: Array.from(canvas.getContext('2d').getImageData(0, 0, width, height).data) }
  })
  return jsQR(Uint8ClampedArray.from(code.data), code.width, code.height)?.data
}

/** A press of a button, by mouse or by keyboard. */
const press = {
  mouse: locator => locator.click(),
  keyboard: async locator => {
    await locator.focus()
    await locator.page().keyboard.press('Enter')
  }
}

for (const [by, use] of Object.entries(press)) {
  test(`every control, by ${by}`, { skip, timeout: 280_000 }, async () => {
    const topic = hex20()
    const { page } = await lab.ownPage(topic)
    const { page: other } = await lab.ownPage(topic)
    await status(page, /^Connected to 1 peer\.$/)
    const clipboard = () => page.evaluate(() => navigator.clipboard.readText())

    // The link to share, as text and as a code.
    await use(page.locator('#share'))
    await until('the link is copied', async () => (await text(page, 'share')) === 'Copied')
    assert.equal(await clipboard(), `${lab.tracker.http}#${topic}`)
    await use(page.locator('#code summary'))
    assert.equal(await scanCode(page), `${lab.tracker.http}#${topic}`)
    await use(page.locator('#code summary'))
    assert.equal(await page.locator('#qr').isVisible(), false)

    // Peers in the page.
    await use(page.locator('#add'))
    await says(page, '4 peers started')
    await status(page, /^Connected to 5 peers(, [34] of them directly)?\.$/)
    await status(other, /^Connected to 5 peers(, [34] of them directly)?\.$/)
    await use(page.locator('#half'))
    await says(page, '2 peers removed')
    await status(page, /^Connected to 3 peers\.$/)

    // A cut link comes back, or another one does.
    await use(page.locator('#cut'))
    await says(page, ' cut.')
    await until('it heals', async () => await links(page) >= 3)

    // Without the tracker.
    await use(page.locator('#pause'))
    await status(page, /^Connected to 3 peers\. Tracker paused\. The mesh is on its own\.$/)
    assert.equal(await page.locator('#pause').textContent(), 'Resume the tracker')
    await page.locator('#text').fill('without a tracker')
    await use(page.locator('#compose button', { hasText: 'Send' }))
    await heard(other, 'without a tracker')
    await use(page.locator('#pause'))
    await status(page, /^Connected to 3 peers\.$/)

    // A direct message, from the table and from the map.
    const name = await visitor({ page: other }).nickname()
    await page.locator('#twin summary').focus()
    await page.keyboard.press('Enter')
    await use(page.getByRole('button', { name: `Write to ${name}` }))
    assert.match(await text(page, 'to'), /^Only to/)
    await page.locator('#text').fill('only you')
    await page.keyboard.press('Enter')
    await heard(page, 'delivered, 1 hop')
    await heard(other, 'only you')
    assert.match(await text(other, 'messages'), /only to you/)
    await use(page.locator('#everybody'))
    assert.equal(await text(page, 'to'), 'To everybody')
    if (by === 'mouse') {
      await click(page, name, async () => /^Only to/.test(await text(page, 'to')))
      await page.keyboard.press('Escape')
      assert.equal(await text(page, 'to'), 'To everybody')
      // A link that was cut by mistake is kept, and another one is cut.
      await page.evaluate(() => {
        globalThis.cuts = 0
        easypeers.on('disconnect', () => { cuts++ })
      })
      const chosen = async () => (await text(page, 'undoable')).includes('will be cut in 5 s')
      await click(page, 'Cut this link', chosen)
      await page.locator('#undoable button').click()
      await says(page, 'The link stays.')
      await click(page, 'Cut this link', chosen)
      await says(page, ' cut.')
      assert.ok(await page.evaluate(() => cuts) <= 1)
      await until('it heals', async () => await links(page) >= 3)
    }
    await unfold(page, 'twin')
    await use(page.getByRole('button', { name: /^Cut the link to/ }).first())
    await says(page, ' cut.')

    // Name, links, password.
    await page.locator('#settings summary').focus()
    await page.keyboard.press('Enter')
    await page.locator('#name').fill('Anna')
    await page.locator('#max-peers').fill('4')
    await use(page.locator('#settings-form button'))
    await until('4 links', () => page.evaluate(() => easypeers.maxPeers === 4))
    await page.locator('#text').fill('with a name')
    await page.keyboard.press('Tab')
    await use(page.locator('#compose button', { hasText: 'Send' }))
    await heard(other, 'with a name')
    await heard(other, 'Anna')
    assert.equal(await page.locator('#name').isVisible(), false, 'a card closes when the focus leaves it')
    await use(page.locator('#settings summary'))
    await page.locator('#password').fill('secret')
    await use(page.locator('#settings-form button'))
    await until('alone with this password', async () => await links(page) === 0)
    await page.locator('#password').fill('')
    await use(page.locator('#settings-form button'))
    // Each of the others answers the same peer four times a minute, and may have done so for this one.
    await until('together without', async () => await links(page) > 0, 90_000)

    // Another topic.
    const elsewhere = hex20()
    await page.locator('#topic').fill(elsewhere)
    await use(page.locator('#topic-form button', { hasText: 'Join' }))
    await status(page, /^Nobody else is here yet/)
    assert.equal(new URL(page.url()).hash, `#${elsewhere}`)
    assert.equal(await page.locator('#messages li').count(), 0, 'each topic has its own conversation')

    // Snippets.
    await use(page.locator('#use summary'))
    for (const [tab, words] of [['ES module', 'peer.channel('], ['Rust', 'Easypeers::topic'], ['Terminal', `peer -- ${elsewhere} --tracker ${lab.ws}`], ['Docker', 'docker run'], ['Script tag', `<script type="module">`]]) {
      await use(page.getByRole('tab', { name: tab }))
      const code = await text(page, 'snippet')
      for (const part of [words, elsewhere, new URL(lab.tracker.http).host]) assert.ok(code.includes(part), `${tab}: ${part}`)
    }
    if (by === 'keyboard') {
      await page.keyboard.press('ArrowRight')
      assert.ok((await text(page, 'snippet')).startsWith('import Easypeers'))
    }
    await use(page.locator('#copy-snippet'))
    await until('the snippet is copied', async () => (await text(page, 'copy-snippet')) === 'Copied')
    assert.equal(await clipboard(), await text(page, 'snippet-code'))
    await page.keyboard.press('Escape')
    assert.equal(await page.locator('#snippet').isVisible(), false)
    assert.equal(await page.evaluate(() => document.activeElement.parentElement.id), 'use', 'the focus returns to the button of the card')

    // The code is that of the view in front.
    for (const [view, words] of [['Notes', 'EasypeersProvider'], ['Files', 'sendFile']]) {
      await use(page.getByRole('tab', { name: view }))
      assert.ok((await page.locator('#snippet').textContent()).includes(words), view)
    }

    // Zoom, and back.
    if (by === 'mouse') await page.mouse.move(200, 300).then(() => page.mouse.wheel(0, -200))
    else await page.locator('#map').press('+')
    await page.locator('#fit').waitFor()
    await use(page.locator('#fit'))
    assert.equal(await page.locator('#fit').isVisible(), false)
  })
}

/**
 * Clicks what the map calls so, wherever it is: where a pointer that moves over it is told that name. What is there may
 * have moved away when the click comes: again then, until it is `done`.
 */
async function click (page, title, done) {
  const map = page.locator('#map')
  await until(`a click on ${title} has an effect`, async () => {
    await page.keyboard.press('Escape')
    const place = await map.evaluate((map, title) => {
      const { left, top, width, height } = document.getElementById('stage').getBoundingClientRect()
      for (let y = 6; y < height; y += 7) {
        for (let x = 6; x < width; x += 7) {
          map.dispatchEvent(new PointerEvent('pointermove', { clientX: left + x, clientY: top + y }))
          if (map.title.startsWith(title)) return { x: left + x, y: top + y }
        }
      }
      return null
    }, title)
    if (!place) return false
    await page.mouse.click(place.x, place.y)
    return until('an effect', done, 2000).catch(() => false)
  })
}

test('names, history and preferences survive a reload, and a late page hears what was said', { skip, timeout: 120_000 }, async () => {
  const topic = hex20()
  const { page } = await lab.ownPage(topic)
  const { page: other } = await lab.ownPage(topic)
  await status(page, /^Connected/)
  await page.locator('#settings summary').click()
  await page.locator('#name').fill('Berta')
  await page.locator('#max-peers').fill('5')
  await page.locator('#settings-form button').click()
  await page.locator('#text').fill('before the reload')
  await page.keyboard.press('Enter')
  await heard(other, 'before the reload')
  await other.evaluate(() => easypeers.send('from the other'))
  const said = Date.now()
  await heard(page, 'from the other')
  await page.reload()
  await heard(page, 'before the reload')
  await heard(page, 'from the other')
  await status(page, /^Connected to 1 peer\.$/)
  assert.equal(await page.evaluate(() => easypeers.maxPeers), 5)
  assert.equal(await page.locator('#name').inputValue(), 'Berta')
  await page.locator('#text').fill('after it')
  await page.keyboard.press('Enter')
  await heard(other, 'after it')
  assert.equal((await text(other, 'messages')).match(/Berta/g).length, 2)

  // What is younger than two seconds is compared half a minute later.
  await until('it is history', () => Date.now() - said > 2500)
  const { page: late } = await lab.ownPage(topic)
  await heard(late, 'from the other')
  assert.match(await text(late, 'messages'), /from before you joined/)
})

const visit = async topic => {
  const one = visitor(await lab.ownPage(topic))
  await one.runs()
  return one
}

test('nothing is shown twice, and nobody who is not there', { skip, timeout: 240_000 }, () => nothingTwice(visit))
test('what is said behind a password stays there, and a wrong one is told', { skip, timeout: 240_000 }, () => passwords(visit))
test('what is cleared stays away', { skip, timeout: 120_000 }, () => clearing(visit))

test('"Clear" can be undone, and keeps what was said since', { skip, timeout: 120_000 }, async () => {
  const topic = hex20()
  const [anna, ben] = [await visit(topic), await visit(topic)]
  await anna.says(/^Connected/)
  await anna.say('before')
  await heard(anna.page, '✓ sent')
  await anna.press('clear')
  await ben.say('after')
  await heard(anna.page, 'after')
  await anna.page.getByRole('button', { name: 'Undo' }).click()
  const all = ['You: before', `${await ben.nickname()}: after`]
  assert.deepEqual(await anna.conversation(), all)
  await anna.reload()
  assert.deepEqual(await anna.conversation(), all)
})

test("a link to localhost is shared with the tracker's address on the network", { skip }, async () => {
  const { page } = await lab.openUrl('about:blank', {}, 'own page')
  await page.route('**/network.json', async route => {
    assert.deepEqual(await (await route.fetch()).json(), { host: null }, 'a tracker on loopback has no such address')
    await route.fulfill({ json: { host: '192.168.1.20:3000' } })
  })
  await page.goto(`${lab.tracker.http}#garden`)
  await unfold(page, 'code')
  await until('the link has that address', async () => await text(page, 'link') === 'http://192.168.1.20:3000/#garden')
  assert.equal(await scanCode(page), 'http://192.168.1.20:3000/#garden')
})

test('who wants less motion sees states, not movements; nothing is drawn while nothing happens', { skip, timeout: 120_000 }, async () => {
  const { page } = await lab.openUrl('about:blank', { reducedMotion: 'reduce' }, 'own page')
  await page.addInitScript(() => {
    globalThis.frames = { count: 0, last: 0 }
    const real = requestAnimationFrame
    globalThis.requestAnimationFrame = call => real(at => {
      globalThis.frames = { count: frames.count + 1, last: performance.now() }
      call(at)
    })
  })
  await page.goto(`${lab.tracker.http}#${hex20()}`)
  await page.locator('#add').click()
  await status(page, /^Connected to 4 peers/)
  // The page looks at its peer once a second.
  const rests = () => until('nothing is drawn any more', () => page.evaluate(() => performance.now() - frames.last > 2500))
  await rests()
  const picture = () => page.locator('#map').evaluate(map => map.toDataURL())
  const [before, { count }] = [await picture(), await page.evaluate(() => frames)]
  await page.locator('#text').fill('along the links')
  await page.keyboard.press('Enter')
  await until('its ways are marked', async () => await picture() !== before)
  await until('and then no more', async () => await picture() === before)
  await rests()
  const drawn = await page.evaluate(() => frames.count) - count
  assert.ok(drawn < 10, `${drawn} frames, as many as a movement has`)
})

test('a page that nobody sees counts what is new in its title', { skip, timeout: 120_000 }, async () => {
  const topic = hex20()
  const { page } = await lab.ownPage(topic)
  const { page: other } = await lab.ownPage(topic)
  await status(page, /^Connected/)
  const hide = hidden => page.evaluate(hidden => {
    Object.defineProperty(document, 'hidden', { configurable: true, get: () => hidden })
    document.dispatchEvent(new Event('visibilitychange'))
  }, hidden)
  const title = await page.title()
  await hide(true)
  await other.evaluate(() => Promise.all([easypeers.send('one'), easypeers.send('two')]))
  await until('the title counts', async () => await page.title() === `(2) ${title}`)
  await hide(false)
  assert.equal(await page.title(), title)
})

test('without WebRTC the page links through the tracker, and without JavaScript it says so and explains the server', { skip }, async () => {
  const blocked = await lab.openUrl('about:blank')
  await blocked.page.addInitScript(() => { delete globalThis.RTCPeerConnection })
  const topic = hex20()
  await lab.browserPeer(topic)
  await blocked.page.goto(`${lab.tracker.http}#${topic}`)
  await until('it has a link', () => blocked.page.evaluate(() => globalThis.easypeers?.peers?.()[0]?.transport === 'websocket'))
  await shown(blocked.page)
  const { page } = await lab.openUrl(lab.tracker.http, { javaScriptEnabled: false })
  assert.match(await page.locator('noscript').first().textContent(), /needs JavaScript/)
  assert.match(await page.locator('header').innerText(), /Anyone who knows this room's name can join/)
})

test('the page says how old its counts are when the server is silent', { skip }, async () => {
  const { page } = await lab.ownPage(hex20())
  await shown(page)
  await page.route('**/stats.json', route => route.fulfill({ body: 'a proxy without a server' }))
  await until('it says so', async () => /^The server does not answer\. These numbers are from \d/.test(await text(page, 'uptime')))
})

test('on a phone, a short topic and every line of code are shown whole', { skip }, async () => {
  const { page } = await lab.ownPage('garden', { viewport: { width: 375, height: 667 } })
  const fits = id => page.locator(id).evaluate(({ scrollWidth, clientWidth }) => scrollWidth <= clientWidth)
  await until('the topic is there', async () => await page.locator('#topic').inputValue() === 'garden')
  assert.ok(await fits('#topic'))
  await page.locator('#use summary').click()
  assert.ok(await fits('#snippet'))
})

test('on a phone, the settings show their button, and close by the one that opens them', { skip }, async () => {
  const { page } = await lab.ownPage(hex20(), { viewport: { width: 390, height: 664 } })
  for (const view of ['map', 'chat']) {
    if (view === 'chat') await page.click('#chat-tab')
    await page.click('#settings summary')
    const apply = page.getByRole('button', { name: 'Apply' })
    const isInSight = await apply.evaluate(button => {
      const { x, bottom, width } = button.getBoundingClientRect()
      return document.elementFromPoint(x + width / 2, bottom - 2) === button
    })
    assert.ok(isInSight, `"Apply" needs no scrolling over the ${view}`)
    await apply.click()
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/settings-${view}.png` })
    await page.click('#settings summary')
    assert.equal(await page.isVisible('#settings-form'), false)
  }
})

test('/stats fits a phone', { skip }, async () => {
  const { page } = await lab.openUrl(`${lab.tracker.http}stats`, { viewport: { width: 390, height: 844 } })
  assert.deepEqual(await violations(page), [])
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= 390)
})

/** Runs in the page: what is hard to read or to hit. */
function inspect () {
  // The relative luminance of a colour, and the first background that is not see-through.
  const canvas = document.createElement('canvas').getContext('2d', { willReadFrequently: true })
  const luminance = colour => {
    canvas.clearRect(0, 0, 1, 1)
    canvas.fillStyle = colour
    canvas.fillRect(0, 0, 1, 1)
    const [r, g, b, a] = canvas.getImageData(0, 0, 1, 1).data
    const linear = [r, g, b].map(v => v / 255).map(v => v <= 0.03928 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4)
    return a ? 0.2126 * linear[0] + 0.7152 * linear[1] + 0.0722 * linear[2] : null
  }
  const behind = element => luminance(getComputedStyle(element).backgroundColor) ?? behind(element.parentElement)
  const visible = [...document.querySelectorAll('body *')].filter(element => element.checkVisibility())
  const weak = visible.filter(element => [...element.childNodes].some(node => node.nodeType === 3 && node.data.trim()) && !element.matches(':disabled'))
    .map(element => {
      const [text, back] = [luminance(getComputedStyle(element).color), behind(element)]
      return [(Math.max(text, back) + 0.05) / (Math.min(text, back) + 0.05), element.tagName, element.id, element.textContent.slice(0, 30)]
    }).filter(([contrast]) => contrast < 4.5)
  const small = visible.filter(element => element.matches('button:not(.plain), input, select, summary'))
    .map(element => [element.getBoundingClientRect(), element]).filter(([box]) => box.height < 44 || box.width < 44)
    .map(([box, element]) => [element.tagName, element.id, element.textContent.slice(0, 20), box.width, box.height])
  const unnamed = visible.filter(element => element.matches('input, select') && !element.labels.length).map(element => element.id)
  return { width: Math.max(document.documentElement.scrollWidth, document.body.scrollWidth), weak, small, unnamed, back: behind(document.querySelector('main')) }
}

for (const [size, viewport] of Object.entries({
  desktop: { width: 1280, height: 800 }, phone: { width: 390, height: 844 }
})) {
  test(`the first screen of a ${size}`, { skip, timeout: 120_000 }, async () => {
    const topic = hex20()
    const script = () => {
      globalThis.shift = 0
      new PerformanceObserver(list => {
        for (const entry of list.getEntries()) if (!entry.hadRecentInput) shift += entry.value
      }).observe({ type: 'layout-shift', buffered: true })
    }
    const { page } = await lab.ownPage(topic, { viewport, script })
    const { page: other } = await lab.ownPage(topic)
    await status(page, /^Connected to 1 peer/)
    await other.evaluate(() => easypeers.send('hello'))
    await until('it arrives', async () => await page.locator('#messages li').count() === 1)
    /** Whether all of it is on the screen, without scrolling. */
    const isSeen = id => page.evaluate(id => {
      const { top, bottom, height } = document.getElementById(id).getBoundingClientRect()
      return height > 0 && top >= 0 && bottom <= innerHeight
    }, id)
    for (const id of ['map', 'add', 'cut']) assert.ok(await isSeen(id), `${id} is on the first screen`)
    if (size === 'phone') await page.locator('#chat-tab').click()
    await until('the conversation is on the screen', async () => await isSeen('text') && await isSeen('messages'))
    // The latest message is whole, and next to the box.
    for (let at = 0; at < 12; at++) {
      await page.locator('#text').fill(`${at} ${'and so on '.repeat(at)}`)
      await page.keyboard.press('Enter')
      await until('it is sent', async () => /✓ sent$/.test(await page.locator('#messages li').last().innerText()))
      const gap = await page.evaluate(() => {
        const list = document.getElementById('messages')
        return list.getBoundingClientRect().bottom - list.lastElementChild.getBoundingClientRect().bottom
      })
      assert.ok(gap > -1 && gap < 8, `${gap} px below message ${at}`)
    }
    const shift = await page.evaluate(() => globalThis.shift)
    assert.ok(shift < 0.05, `layout shift ${shift}`)
  })

  test(`the page on a ${size}, light and dark`, { skip, timeout: 280_000 }, async () => {
    const light = {}
    for (const colorScheme of ['light', 'dark']) {
      const { page } = await lab.ownPage(hex20(), { viewport, colorScheme })
      await page.locator('#add').click()
      await status(page, /^Connected to ([3-6] peers\.|.*, [3-6] of them directly)/)
      await page.locator('#chat-tab').click()
      await page.locator('#text').fill('Does anybody hear me?')
      await page.keyboard.press('Enter')
      await heard(page, 'sent')
      const views = {
        chat: async () => {},
        notes: () => page.locator('#notes-tab').click().then(() => page.locator('#note').fill('A note')),
        files: () => page.locator('#files-tab').click(),
        settings: () => unfold(page, 'settings'),
        use: () => shown(page),
        code: () => unfold(page, 'code'),
        twin: async () => {
          await page.keyboard.press('Escape')
          if (size === 'phone') await page.locator('#lower').click()
          await unfold(page, 'twin')
          await page.locator('#rows tr').first().waitFor()
        }
      }
      for (const [view, show] of Object.entries(views)) {
        // These have all the colours.
        if (colorScheme === 'dark' && !['chat', 'use', 'twin'].includes(view)) continue
        await show()
        const seen = await page.evaluate(inspect)
        const where = `${view} in ${colorScheme}`
        if (process.env.SCREENSHOTS) {
          await mkdir(process.env.SCREENSHOTS, { recursive: true })
          await page.screenshot({ path: path.join(process.env.SCREENSHOTS, `page-${size}-${colorScheme}-${view}.png`) })
        }
        assert.deepEqual(await violations(page), [], `axe-core: ${where}`)
        assert.ok(seen.width <= viewport.width, `${seen.width} px of content in ${viewport.width} px: ${where}`)
        assert.deepEqual(seen.weak, [], `contrast below 4.5: ${where}`)
        assert.deepEqual(seen.small, [], `targets below 44 px: ${where}`)
        assert.deepEqual(seen.unnamed, [], `fields without a label: ${where}`)
        light[colorScheme] = seen.back
      }
      await lab.clean()
    }
    assert.ok(light.dark < light.light, 'dark is darker than light')
  })
}
