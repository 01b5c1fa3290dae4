// The page without mouse or eyes: axe on every page and dialog, and the keys of the manual.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { findings } from './axe.mjs'
import { launch, live, open, stayedHome } from './browser.mjs'
import { api, Repo, root, startWorld, until } from './world.mjs'

let world, browser, addr
const made = {} // deployments, by their phase

before(async () => {
  world = await startWorld(['--regions', '1', '--servers', '1', '--machines', '2'])
  addr = world.servers[0].http
  const repo = new Repo(path.join(world.dir, 'repo'))
  const [v1, v2, broken] = ['v1', 'v2', 'v3 broken'].map((v) => repo.commit(v))
  const reach = async (phase, { id }) => { made[phase] = await until(phase, async () => (await api(addr, 'GET', `/v1/deployments/${id}`)).phase === phase && id, 180_000) }
  const deploy = async (app, strategy, ...steps) => {
    await api(addr, 'PUT', `/v1/apps/${app}`, repo.app(app, { waves: ['100%'], ...strategy }))
    for (const [sha, phase] of steps) await reach(phase, await api(addr, 'POST', '/v1/deployments', { app, sha }))
  }
  browser = await launch()
  await Promise.all([
    deploy('mailer', {}, [v1, 'succeeded']).then(async () => reach('succeeded', await api(addr, 'POST', '/v1/apps/mailer/stop', {}))),
    deploy('checkout', {}, [v1, 'succeeded'], [v2, 'succeeded']),
    deploy('fraud', {}, [broken, 'failed']),
    deploy('ledger', { approval: true }, [v1, 'awaiting_approval']),
    deploy('search', { waves: ['50%', '100%'], bake: '20m' }, [v1, 'rolling_out']),
  ])
  made.succeeded = (await api(addr, 'GET', '/v1/deployments?app=checkout'))[0].id
  await api(addr, 'POST', `/v1/deployments/${made.rolling_out}/pause`, {})
  await api(addr, 'PUT', '/v1/apps/checkout/secrets/DB_PASSWORD', 'horse')
}, { timeout: 400_000 })

after(async () => {
  await browser?.close()
  await world?.stop()
})

async function visit(page, url) {
  await page.goto(addr + url)
  await live(page)
  await page.waitForFunction(() => !document.querySelector('[aria-busy=true]') && !document.querySelector('main').textContent.includes('Loading…'))
}

const focused = (locator) => locator.and(locator.page().locator(':focus')).waitFor()

void test('axe finds nothing on any page or dialog, and no dialog takes a second Enter', { timeout: 900_000 }, async (t) => {
  const { context, page, seen } = await open(browser)
  const dialog = page.locator('dialog')
  await context.addInitScript(() => addEventListener('submit', () => { throw new Error('a question was answered with yes') }, true))
  await visit(page, '/ui/')
  const listed = await page.locator('nav[aria-label=Pages] a').evaluateAll((all) => all.map((a) => a.pathname))
  const pages = [...listed, '/ui/apps/checkout', '/ui/apps/mailer', ...Object.values(made).map((id) => `/ui/deployments/${id}`), '/ui/apps/nothing', '/ui/deployments/nothing', '/ui/nothing']
  const found = []
  const asked = new Set()
  for (const url of pages) {
    await visit(page, url)
    if (url.endsWith('/checkout')) {
      await page.getByRole('button', { name: 'Follow' }).click()
      await page.getByRole('log').filter({ hasText: 'serving' }).waitFor()
    }
    if (/checkout|mailer/.test(url)) await page.locator('[data-action$=start]').waitFor()
    await page.locator('details').evaluateAll((all) => all.forEach((d) => { d.open = true }))
    found.push(...(await findings(page)).map((f) => `${url}, ${f}`))
    for (const button of await page.locator('button[data-action], button:has-text("…")').all()) {
      const name = `${await button.getAttribute('data-action') ?? await button.innerText()}`
      if (asked.has(name)) continue
      asked.add(name)
      await button.focus()
      await page.keyboard.down('Enter')
      await dialog.waitFor()
      if (/approve|emergency|deploy/.test(name)) await dialog.locator('.plan').waitFor()
      await page.keyboard.down('Enter') // it is held
      await page.keyboard.up('Enter')
      assert.ok(await dialog.isVisible(), `${name}: a held Enter has answered`)
      found.push(...(await findings(page)).map((f) => `dialog ${name}, ${f}`))
      await page.keyboard.press('Enter')
      await page.keyboard.press('Escape')
      await dialog.waitFor({ state: 'detached' })
      await focused(button)
    }
  }
  t.diagnostic(`${pages.length} pages; dialogs: ${[...asked].join(', ')}`)
  assert.deepEqual(found, [])
  assert.ok(asked.size >= 15, 'dialogs were missed')
  stayedHome(seen, addr)
  await context.close()
})

void test('each key does what the manual says', { timeout: 300_000 }, async () => {
  const { context, page, seen } = await open(browser)
  const [filter, list, dialog, pause] = ['#filter', '[role=grid]', 'dialog', '[data-action=pause]'].map((s) => page.locator(s))
  const row = (n) => page.locator(`[aria-selected=true][aria-rowindex="${n}"]`)
  const all = await api(addr, 'GET', '/v1/deployments')
  const paused = async () => (await api(addr, 'GET', `/v1/deployments/${made.awaiting_approval}`)).paused
  const overview = async () => { if (await list.count()) await filter.fill(''); else await visit(page, '/ui/') }
  const question = async () => {
    if (!await pause.count()) await visit(page, `/ui/deployments/${made.awaiting_approval}`)
    await pause.press('Enter')
    await dialog.waitFor()
  }
  const places = {
    'any page, at first': () => visit(page, '/ui/cluster'),
    'overview, apps': () => visit(page, '/ui/'),
    'the filter': async () => { await overview(); await filter.fill('checkout'); await page.locator('[aria-rowcount="2"]').waitFor() },
    'the list': async () => { await overview(); for (const key of ['Home', 'ArrowDown', 'ArrowDown']) await list.press(key); await row(3).waitFor() },
    'a question': question,
    'a question without fields': question,
  }
  const effects = {
    'skips the header': () => focused(page.locator('main')),
    'goes to the filter': async () => { await focused(filter); assert.equal(await filter.inputValue(), '') },
    'goes to the first match': async () => { await focused(list); await row(1).filter({ hasText: 'checkout' }).waitFor() },
    'empties it': () => page.locator(`[aria-rowcount="${all.length}"]`).waitFor(),
    'next row': () => row(4).waitFor(),
    'row before': () => row(2).waitFor(),
    'a screen down': () => row(all.length).waitFor(),
    'a screen up': () => row(1).waitFor(),
    'first row': () => row(1).waitFor(),
    'last row': () => row(all.length).waitFor(),
    'opens the row': (id) => page.locator(`.deployment[data-deployment="${id}"]`).waitFor(),
    'answers no': async () => { await dialog.waitFor({ state: 'detached' }); await focused(pause); assert.ok(!await paused()) },
    'answers yes': () => until('it is paused', paused),
  }
  const names = { '↓': 'ArrowDown', '↑': 'ArrowUp' }
  const table = readFileSync(path.join(root, 'docs/ui/README.md'), 'utf8').split('## Keyboard')[1].split('\n## ')[0]
  const rows = [...table.matchAll(/^\| (.+) \| (`.+) \| (.+) \|$/gm)]
  assert.deepEqual(new Set(rows.map((r) => r[3])), new Set(Object.keys(effects)))
  for (const [line, where, keys, does] of rows) {
    for (const way of keys.split(' or ')) {
      await places[where]()
      const selected = await page.evaluate(() => document.querySelector('[aria-selected=true]')?.id.slice('row-'.length))
      for (const [, key] of way.matchAll(/`(.+?)`/g)) await page.keyboard.press(names[key] ?? key)
      await assert.doesNotReject(effects[does](selected), line)
    }
  }
  stayedHome(seen, addr)
  await context.close()
})
