// The traffic of a real app behind the proxy, on the pages of the app and its deployments.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { findings } from './axe.mjs'
import { clippedOnPhone, launch, open, shoot, stayedHome } from './browser.mjs'
import { api, Repo, sleep, startWorld, until } from './world.mjs'

const server = `require('http').createServer((req, res) => {
  if (req.url !== '/healthz' && require('fs').existsSync(process.argv[1])) { res.statusCode = 500; console.error('TypeError: no price') }
  setTimeout(() => res.end(), 60 + 40 * Math.random())
}).listen(process.env.PORT, '127.0.0.1')`

test('traffic holds a wave, is compared, and rolls a release back', async (t) => {
  const world = await startWorld(['--regions', '2', '--servers', '1', '--machines', '4'])
  let done = false
  t.after(() => { done = true; return world.stop() })
  const browser = await launch()
  t.after(() => browser.close())
  const addr = world.servers[0].http, repo = new Repo(path.join(world.dir, 'shop'))
  writeFileSync(path.join(repo.dir, 'run.sh'), `#!/bin/sh\nexec "${process.execPath}" -e "${server}" "${repo.sick('$(cat VERSION)')}"\n`)
  const { page, seen } = await open(browser)
  const deploy = async (version, strategy) => {
    const app = repo.app('shop', strategy)
    Object.assign(app.deploy, { switch: 'proxy', health: { http: 'http://127.0.0.1:$PORT/healthz', interval: '200ms', timeout: '10s', healthy_after: '400ms' } })
    await until('the app is applied', () => api(addr, 'PUT', '/v1/apps/shop', app))
    const { id } = await api(addr, 'POST', '/v1/deployments', { app: 'shop', sha: repo.commit(version) })
    await page.goto(`${addr}/ui/deployments/${id}`)
    return id
  }
  const panel = page.getByRole('region', { name: 'Traffic' })
  const row = (id) => panel.locator(`[data-release="${id}"]`).first()

  const first = await deploy('Keep carts for a week', { waves: ['100%'], traffic: { low_traffic: 'wait' } })
  await page.getByText('Metric traffic is inconclusive').waitFor()
  await page.getByRole('button', { name: 'Ignore metrics…' }).click()
  await page.getByLabel('Reason').fill('no customers yet')
  await page.getByRole('button', { name: 'Ignore metrics', exact: true }).click()
  await page.locator('.deployment[data-phase=succeeded]').waitFor()
  assert.doesNotMatch(await row(first).innerText(), /%/, 'no requests have no error rate')

  const endpoints = await until('four endpoints', async () => {
    const all = await api(addr, 'GET', '/v1/apps/shop/endpoints')
    return all.length === 4 && all
  })
  const client = async ({ port }) => { while (!done) await fetch(`http://127.0.0.1:${port}`).then((r) => r.text(), () => sleep(100)) }
  for (let i = 0; i < 6; i++) endpoints.forEach(client)
  await row(first).getByText(/^\d,\d{3}$/).waitFor()

  const second = await deploy('Cache prices', { waves: ['50%', '100%'], traffic: { watch: '10m' } })
  await panel.getByText('is watched until').waitFor()
  await row(first).getByText('before the switch').waitFor()
  assert.equal(await clippedOnPhone(row(second).getByText('0.00 %')), 0)
  await page.setViewportSize({ width: 1440, height: 1180 })
  await shoot(page, 'traffic')
  await panel.getByText('By region').click()
  assert.deepEqual(await findings(page), [])

  writeFileSync(repo.sick('Cache prices'), '')
  await page.getByText('Failed while watched').waitFor()
  await page.getByText(/^Automatic rollback .*requests failed/).waitFor()
  await until('the error message', async () => { // a busy server may give up reading the logs
    await page.reload()
    await page.getByRole('region', { name: 'Output before the failure' }).getByText('TypeError: no price').waitFor({ timeout: 10_000 })
    return true
  })
  assert.match(await page.locator('.deployment > header + *').textContent(), /TypeError: no price/, 'the error comes first')
  await page.goto(`${addr}/ui/apps/shop`)
  await page.getByText(/^Automatic rollback .*requests failed/).waitFor()
  await panel.waitFor()
  assert.deepEqual(await findings(page), [])
  stayedHome(seen, addr)
})
