// Links between regions on the page. Loopback has neither delay nor loss, so the test adds links to a real server's answer.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findings } from './axe.mjs'
import { launch, open, stayedHome } from './browser.mjs'
import { api, startWorld } from './world.mjs'

const links = [
  { from: 'r2', to: 'r1', rtt_ms: 160, loss: 0.001, bytes_per_second: 35e6, bytes: 4.2e9, connections: 96, active: true },
  { from: 'r3', to: 'r1', rtt_ms: 0, loss: 0, bytes_per_second: 0, bytes: 0, connections: 1, active: false },
]

test('the cluster page shows round trip, loss and throughput per link', async (t) => {
  const world = await startWorld(['--regions', '1', '--servers', '1', '--machines', '1'])
  t.after(() => world.stop())
  const browser = await launch()
  t.after(() => browser.close())
  const addr = world.servers[0].http
  const [region] = await api(addr, 'GET', '/v1/regions')
  const { page, seen } = await open(browser)
  await page.route('**/v1/regions*', (route) => route.fulfill({ json: [{ ...region, links }] }))
  await page.goto(`${addr}/ui/cluster`)

  const panel = page.getByRole('region', { name: 'Links between regions' })
  await panel.waitFor()
  assert.deepEqual(await panel.locator('td').allTextContents(), [
    'r2 → r1', '280 Mbit/s', '160.0 ms', '0.10 %', '96', '4.20 GB', '● active',
    'r3 → r1', 'not measured', '–', '–', '1', '0 B', 'idle',
  ])
  assert.deepEqual(await findings(page), [])
  await page.setViewportSize({ width: 390, height: 800 })
  await page.waitForFunction(() => document.documentElement.scrollWidth <= innerWidth)
  stayedHome(seen, addr)
})
