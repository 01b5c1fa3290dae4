// The states of releases in the tables of an app's page, and in the rollback dialog.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { findings } from './axe.mjs'
import { launch, open, shoot } from './browser.mjs'
import { api, Repo, startWorld, until } from './world.mjs'

test('the page shows which releases are on trial, proven and rejected', async (t) => {
  const world = await startWorld(['--regions', '1', '--servers', '1', '--machines', '1'])
  t.after(() => world.stop())
  const browser = await launch()
  t.after(() => browser.close())
  const addr = world.servers[0].http, repo = new Repo(path.join(world.dir, 'shop'))
  const deploy = async (version, watch) => {
    await until('the app is applied', () => api(addr, 'PUT', '/v1/apps/shop', repo.app('shop', { waves: ['100%'], traffic: { watch } })))
    const { id } = await api(addr, 'POST', '/v1/deployments', { app: 'shop', sha: repo.commit(version) })
    await until('it succeeds', async () => (await api(addr, 'GET', `/v1/deployments/${id}`)).phase === 'succeeded')
  }
  const { page } = await open(browser)
  const row = (panel, version) => page.getByRole('region', { name: panel }).getByRole('row').filter({ hasText: version }).last()
  const shows = async (version, state) => {
    for (const panel of ['Releases', 'History']) await row(panel, version).getByText(state, { exact: true }).waitFor()
  }
  await deploy('Open the shop', '10s')
  await page.goto(`${addr}/ui/apps/shop`)
  await shows('Open the shop', 'proven')
  await deploy('Add a cart', '10m')
  await shows('Add a cart', 'on trial')

  writeFileSync(`${repo.sick('Add a cart')}.crash`, '')
  await shows('Add a cart', 'rejected')
  await row('History', 'Add a cart').getByText(/^Rejected: ./).waitFor()
  const colour = (version) => row('History', version).locator('.phase').evaluate((e) => getComputedStyle(e).color)
  assert.notEqual(await colour('Add a cart'), await colour('Open the shop'))
  await shoot(page, 'release-states')
  assert.deepEqual(await findings(page), [])

  await deploy('Add prices', '10m')
  await api(addr, 'POST', '/v1/apps/shop/rollback', {})
  await shows('Add prices', 'rejected')
  await row('Releases', 'Add prices').getByRole('button', { name: 'Roll back to release 4' }).click() // a person has rejected it, and may have erred
  await page.getByRole('dialog').getByText('This release is rejected').waitFor()
  await page.getByRole('dialog').getByText(/^release 4 was rejected: ./).waitFor()
  assert.deepEqual(await findings(page), [])

  const status = await api(addr, 'GET', '/v1/status/apps?app=shop')
  status.apps[0].gave_up = 'release 1 fails too'
  await page.route(/v1\/status\/apps/, (route) => route.fulfill({ json: status }))
  await page.reload()
  await page.getByText('Automatic rollbacks have stopped: release 1 fails too').waitFor()
})
