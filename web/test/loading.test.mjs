// What the page shows without data. The test delays or fails some of a real server's answers.
import assert from 'node:assert/strict'
import path from 'node:path'
import { test } from 'node:test'
import { launch, open, stayedHome } from './browser.mjs'
import { api, Repo, startWorld, until } from './world.mjs'

const countOrEmptyState = /\b0\b|\bnone\b|\bno\b|nothing|not deployed|idle/i
const detail = 'the read failed'

void test('no view shows a count or an empty state before its data has loaded', async (t) => {
  const world = await startWorld(['--regions', '1', '--servers', '1', '--machines', '1'])
  t.after(() => world.stop())
  const browser = await launch()
  t.after(() => browser.close())
  const addr = world.servers[0].http
  const repo = new Repo(path.join(world.dir, 'repo'))
  await api(addr, 'PUT', '/v1/apps/web', repo.app('web'))
  const { id } = await api(addr, 'POST', '/v1/deployments', { app: 'web', sha: repo.commit('v1') })
  await until('the deployment ends', async () => (await api(addr, 'GET', `/v1/deployments/${id}`)).ended_at)

  const views = [
    { name: 'overview', url: '', reads: /v1\/deployments/, loaded: '0 queued' },
    { name: 'apps', url: 'apps', reads: /v1\/status\/apps/, loaded: 'all 1' },
    { name: 'cluster', url: 'cluster', reads: /v1\/(deployments|nodes|caches|cells|operator)/, loaded: 'idle' },
    { name: 'builds', url: 'cluster', reads: /v1\/deployments/, panel: 'Workers', loaded: 'idle' },
    { name: 'build log', url: `deployments/${id}`, reads: /\/logs/, panel: 'Log', loaded: 'built v1' },
    { name: 'output', url: 'apps/web', reads: /\/logs/, panel: 'Output', button: 'Follow', loaded: 'serving v1' },
  ]
  for (const { name, url, reads, panel, button, loaded } of views) {
    await t.test(name, async (sub) => {
      const { context, page, seen } = await open(browser)
      sub.after(() => context.close())
      let fail
      let repaired = false
      const failing = new Promise((done) => { fail = done })
      await page.route('**/v1/warnings', (route) => route.fulfill({ json: [] })) // their texts depend on the host
      await page.route(reads, async (route) => {
        await failing
        await (repaired ? route.continue() : route.fulfill({ status: 500, json: { detail } }))
      })
      await page.goto(`${addr}/ui/${url}`)
      const view = panel ? page.getByRole('region', { name: panel, exact: true }) : page.locator('main')
      if (button) await view.getByRole('button', { name: button }).click()
      assert.doesNotMatch(await view.innerText(), countOrEmptyState)
      await view.filter({ hasText: 'Loading…' }).waitFor()

      fail()
      await view.filter({ hasText: detail, hasNotText: 'Loading…' }).waitFor()
      if (name === 'overview') await page.locator('[data-region=r1]').waitFor()
      assert.doesNotMatch(await view.innerText(), countOrEmptyState)

      repaired = true
      await view.filter({ hasText: loaded, hasNotText: detail }).waitFor()
      stayedHome(seen, addr)
    })
  }

  await t.test('warnings that failed to load do not look like none', async () => {
    const { page } = await open(browser)
    await page.route('**/v1/warnings', (route) => route.fulfill({ status: 500, json: { detail } }))
    await page.goto(`${addr}/ui/`)
    await page.locator('.warnings').getByText(detail).waitFor()
  })
})
