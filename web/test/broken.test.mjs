// Broken nodes and truncated lists on the page. The test adds them to a real server's answers.
import assert from 'node:assert/strict'
import path from 'node:path'
import { test } from 'node:test'
import { findings } from './axe.mjs'
import { launch, open, shoot, stayedHome } from './browser.mjs'
import { api, Repo, startWorld, until } from './world.mjs'

const broken = { broken: 3, broken_samples: [{ node: 'r1-machine-1', region: 'r1', role: 'machine', fault: 'disk_full' }, { node: 'm2', region: 'r1', role: 'machine', fault: 'stalled' }] }

test('the page shows broken nodes, and active deployments beyond the newest thousand', async (t) => {
  const world = await startWorld(['--regions', '1', '--servers', '1', '--machines', '1'])
  t.after(() => world.stop())
  const browser = await launch()
  t.after(() => browser.close())
  const addr = world.servers[0].http
  const repo = new Repo(path.join(world.dir, 'repo'))
  await api(addr, 'PUT', '/v1/apps/web', repo.app('web'))
  const { id } = await api(addr, 'POST', '/v1/deployments', { app: 'web', sha: repo.commit('v1') })
  const d = await until('the deployment ends', async () => { const got = await api(addr, 'GET', `/v1/deployments/${id}`); return got.ended_at && got })
  Object.assign(d.machines, broken)
  const { page, seen } = await open(browser)
  const answer = (url, json) => page.route(url, (route) => route.fulfill({ json }))
  await answer('**/v1/regions*', (await api(addr, 'GET', '/v1/regions')).map((r) => ({ ...r, ...broken })))
  for (const role of ['machine', 'worker', 'cache']) {
    await answer(new RegExp(`/v1/nodes.role=${role}`), (await api(addr, 'GET', `/v1/nodes?role=${role}`)).map((n) => ({ ...n, fault: 'disk_full', problem: 'broken: the disk is full' })))
  }
  await answer(`**/v1/deployments/${id}`, d)
  await answer(/deployments\?limit/, Array.from({ length: 1000 }, (_, i) => (i === 0 ? d : { ...d, id: `d-${i}` })))
  await answer(/deployments\?active.*before=d-999/, [{ ...d, id: 'd-old', app: 'oldest', phase: 'queued', ended_at: undefined }])

  await page.goto(`${addr}/ui/cluster`)
  for (const role of ['machine', 'worker', 'cache']) await page.locator(`[data-${role}]`).getByText('broken: the disk is full').first().waitFor()
  await page.locator('[data-region=r1]').filter({ hasText: 'Broken3' }).waitFor()
  assert.deepEqual(await findings(page), [])
  await shoot(page, 'broken-nodes')

  await page.goto(`${addr}/ui/deployments/${id}`)
  assert.equal(await page.locator('.left-behind').textContent(), '3 broken and left behind: r1/r1-machine-1 (the disk is full); r1/m2 (the disk or network has stalled) and 1 more. They catch up after repair.')
  await shoot(page, 'left-behind')

  const status = await api(addr, 'GET', '/v1/status/apps')
  const counts = { total: 2, wanted: 1, other: 1, unknown: 0 }
  const census = { ...counts, converged: false, regions: [{ ...counts, name: 'r1', others: [{ reason: 'broken' }] }] }
  await answer(/v1\/status\/apps/, { ...status, apps: [{ ...status.apps[0], condition: 'updating', census }] })
  await page.goto(`${addr}/ui/apps`)
  assert.match(await page.locator('.grid-row').innerText(), /needs attention\s+1 of 2 up to date\s+1 out of date/)

  await page.goto(`${addr}/ui/`)
  await page.locator('.flights').getByText('oldest').waitFor()
  await page.getByText('Only active and recent deployments').waitFor()
  stayedHome(seen, addr)
})
