// What the page says while servers and machines hang or are dead. The steps share one region, and each damages it further.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import path from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { launch, live, open, shoot, stayedHome } from './browser.mjs'
import { api, end, Repo, restart, starling, startWorld, until } from './world.mjs'

void test('a region loses its servers and machines', { timeout: 900_000 }, async (t) => {
  const world = await startWorld(['--regions', '1', '--servers', '3', '--machines', '2'])
  const again = []
  t.after(async () => { await Promise.all(again.map((p) => end(p))); await world.stop() })
  const browser = await launch()
  t.after(() => browser.close())
  const leader = () => until('a leader', async () => (await api(world.servers[0].http, 'GET', '/v1/status/leader')).name)
  const led = await leader()
  const [own, other, dead] = world.servers.toSorted((a, b) => (a.name === led) - (b.name === led))
  const addr = own.http
  const repo = new Repo(path.join(world.dir, 'repo'))
  await until('the app is applied', () => api(addr, 'PUT', '/v1/apps/shop', repo.app('shop', { waves: ['50%', '100%'], bake: '20m' })))
  const { id } = await api(addr, 'POST', '/v1/deployments', { app: 'shop', sha: repo.commit('v1') })
  const { context, page, seen } = await open(browser)
  const region = page.locator('[data-region=r1]')
  const shown = (locator, picture) => locator.waitFor().finally(() => shoot(locator.page(), picture))
  await page.goto(`${addr}/ui/`)

  await t.test('a server that hangs makes the page stale within 10 s', async () => {
    await live(page)
    await region.waitFor()
    process.kill(own.pid, 'SIGSTOP')
    try {
      // The page's own timers fire in order, however busy the computer is. Half a second is for rendering.
      const mark = await page.evaluate(() => new Promise((done) => {
        const mark = document.querySelector('[data-standing]')
        new MutationObserver(() => { if (mark.dataset.standing !== 'live') done(mark.textContent) }).observe(mark, { attributes: true })
        setTimeout(() => setTimeout(() => done(mark.textContent), 500), 9500)
      }))
      await shoot(page, 'hanging-server')
      assert.match(mark, /^stale/)
    } finally {
      process.kill(own.pid, 'SIGCONT')
    }
    await live(page)
  })

  await t.test('a page that is opened during a bake has the counts of machines', async () => {
    await page.locator('.grid-row .machines').filter({ hasText: '1/2' }).waitFor()
    const tab = await open(browser)
    const late = tab.page.waitForResponse(/v1\/warnings/) // which the page first reads a second after it opens the stream
    await tab.page.route(/v1\/deployments\?/, async (route) => { // the list comes after the stream's progress
      await late
      await route.continue()
    })
    await tab.page.goto(`${addr}/ui/`)
    await shown(tab.page.locator('.grid-row .machines').filter({ hasText: '1/2' }), 'counts')
    await tab.context.close()
  })

  await t.test('without a leader, the last known values stay', async () => {
    const tab = await context.newPage()
    await tab.setViewportSize({ width: 1440, height: 1300 })
    await tab.goto(`${addr}/ui/deployments/${id}`)
    const bars = page.locator('.grid-row .machines'), machines = region.locator('.region-machines'), stages = tab.locator('.matrix tbody')
    const values = () => Promise.all([bars, machines, stages.locator('.stage-text')].map(async (l) => (await l.allInnerTexts()).join()))
    await Promise.all([bars.filter({ hasText: '1/2' }).waitFor(), machines.filter({ hasText: '2 live' }).waitFor(), stages.filter({ hasText: /2 \/ 2.*1 \/ 2/ }).waitFor()])
    const known = await values()
    const copies = [page.waitForResponse(/v1\/regions\?stale/), page.waitForResponse(/v1\/deployments\?.*stale/), tab.waitForResponse(/\/why\?stale/)]
    for (const s of [other, dead]) process.kill(s.pid, 'SIGKILL')
    await Promise.all(copies.map(async (res) => (await res).finished()))
    await region.filter({ hasText: 'no leader' }).waitFor()
    await tab.locator('.next').filter({ hasText: 'has had no leader' }).waitFor()
    await shoot(page, 'last-known')
    await shoot(tab, 'last-known-deployment')
    assert.deepEqual(await values(), known)
    assert.doesNotMatch(await page.locator('.numbers').innerText(), /\b0 B/)
    assert.match(await tab.locator('.verdict').innerText(), /^Last known state/)
    await tab.close()
  })

  await t.test('a dead server counts, also where it died before the others started', async () => {
    process.kill(own.pid, 'SIGKILL') // so that no possible leader has seen it fail
    await until('the server is gone', () => fetch(addr).then(() => false, () => true))
    again.push(restart(own), restart(other))
    await until('a leader', () => api(addr, 'GET', '/v1/regions'))
    await live(page)
    await page.getByRole('link', { name: 'Cluster' }).click()
    await shown(region.filter({ hasText: /degraded.*2\/3/ }), 'dead-server')
    await page.locator(`[data-server="${dead.name}"]`).filter({ hasText: 'down' }).waitFor()
    const { stdout } = await promisify(execFile)(starling, ['server', 'members', '--json'], { env: { HOME: world.dir, STARLING_ADDR: addr } })
    assert.deepEqual(Object.fromEntries(JSON.parse(stdout).map((n) => [n.name, n.alive])), { [own.name]: true, [other.name]: true, [dead.name]: false })
  })

  await t.test('a region without live machines is not green', async () => {
    again.push(restart(dead))
    for (const p of world.procs.filter((p) => /machine/.test(p.name))) process.kill(p.pid, 'SIGKILL')
    await shown(region.filter({ hasText: /\D0 live machines.*3\/3/ }), 'no-machines')
    assert.deepEqual(await region.locator('.region-word.warn').allInnerTexts(), ['no live machines'])
  })
  stayedHome(seen, addr)
})
