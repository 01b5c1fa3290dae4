// Verdicts of a real world on the page. What Prometheus answers is made up here; the Go tests have the real one.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { findings } from './axe.mjs'
import { launch, open, shoot, stayedHome } from './browser.mjs'
import { api, Repo, starling, startWorld, until } from './world.mjs'

test('metrics hold a wave, are overruled, and fail one', async (t) => {
  const values = { errors: ['0.0012', '0.0011'] } // of the new release and the old
  const prometheus = createServer(async (req, res) => {
    const query = new URLSearchParams(await text(req)).get('query')
    const value = values[query.split('{')[0]]?.[+query.includes('!~')]
    res.end(JSON.stringify({ status: 'success', data: { resultType: 'vector', result: value ? [{ value: [0, value] }] : [] } }))
  }).listen(0, '127.0.0.1')
  t.after(() => prometheus.close())
  await once(prometheus, 'listening')
  const world = await startWorld(['--regions', '1', '--servers', '1', '--machines', '2'])
  t.after(() => world.stop())
  const browser = await launch()
  t.after(() => browser.close())

  const addr = world.servers[0].http, config = path.join(world.servers[0].dir, 'agent.hcl')
  writeFileSync(config, readFileSync(config, 'utf8').replace('server {\n', `server {\nprometheus "default" { url = "http://127.0.0.1:${prometheus.address().port}" }\n`))
  assert.match(await until('the reload', () => execFileSync(starling, ['agent', 'reload', `--config=${config}`], { encoding: 'utf8' })), /taken: +server.prometheus/)
  const repo = new Repo(path.join(world.dir, 'shop')), quick = { window: '1s', delay: '0s' }
  const app = repo.app('shop', { waves: ['100%'], metric: {
    errors: { query: 'errors{$machines}', max: 0.05, max_ratio: 2, margin: 0.001, ...quick },
    latency: { query: 'latency{$machines}', max: 0.3, ...quick },
  } })
  app.deploy.health.deadline = '1m'
  await api(addr, 'PUT', '/v1/apps/shop', app)
  const { page, seen } = await open(browser)
  const deploy = async (version) => page.goto(`${addr}/ui/deployments/${(await api(addr, 'POST', '/v1/deployments', { app: 'shop', sha: repo.commit(version) })).id}`)
  const panel = page.getByRole('region', { name: 'Metrics' })

  await deploy('Keep carts for a week')
  await page.getByText('Metric latency is inconclusive').waitFor()
  await panel.locator('[data-state=passed]').waitFor()
  await page.getByText('the deployment fails in').waitFor()
  await panel.locator('summary').first().click()
  assert.deepEqual(await findings(page), [])
  await panel.getByRole('button', { name: 'Ignore metrics…' }).click()
  await page.getByLabel('Reason').fill('no traffic yet')
  await page.getByRole('button', { name: 'Ignore metrics', exact: true }).click()
  await page.locator('.deployment[data-phase=succeeded]').getByText(/Ignored by .*: no traffic yet/).waitFor()

  Object.assign(values, { errors: ['0.031', '0.0012'], latency: ['0.182'] })
  await deploy('Cache prices')
  await panel.getByText('0.031 is above 0.0034; the old release had 0.0012').waitFor()
  await page.locator('.deployment[data-phase=failed]').waitFor()
  await page.setViewportSize({ width: 1440, height: 1000 })
  await shoot(page, 'metrics-failed')
  stayedHome(seen, addr)
})
