// For how long an app has been unhealthy, after a change of leader.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { launch, open, shoot } from './browser.mjs'
import { api, Repo, starling, startWorld, until } from './world.mjs'

const beforeElection = 15 // seconds

/** seconds reads a duration such as "1m 5s". */
const seconds = (text) => [...text.matchAll(/(\d+) ?(m|s)/g)].reduce((sum, [, n, unit]) => sum + n * (unit === 'm' ? 60 : 1), 0)

test('a new leader shows the time since the app failed', { timeout: 280_000 }, async (t) => {
  const world = await startWorld(['--regions', '1', '--servers', '3', '--machines', '1'])
  t.after(() => world.stop())
  const browser = await launch()
  t.after(() => browser.close())
  const first = world.servers[0].http, repo = new Repo(path.join(world.dir, 'shop'))
  await until('the app is applied', () => api(first, 'PUT', '/v1/apps/shop', repo.app('shop', { waves: ['100%'] })))
  const { id } = await api(first, 'POST', '/v1/deployments', { app: 'shop', sha: repo.commit('v1') })
  await until('it succeeds', async () => (await api(first, 'GET', `/v1/deployments/${id}`)).phase === 'succeeded')

  writeFileSync(repo.sick('v1'), '')
  const since = async (addr) => Date.parse((await api(addr, 'GET', '/v1/ailments'))[0].since)
  const noticed = await until('it is unhealthy', () => since(first))
  await until('it has been for a while', () => Date.now() - noticed > beforeElection * 1000)
  const { name } = await api(first, 'GET', '/v1/status/leader')
  process.kill(world.servers.find((s) => s.name === name).pid, 'SIGKILL')
  const addr = world.servers.find((s) => s.name !== name).http
  await until('the new leader knows it', () => since(addr))

  const { page } = await open(browser)
  await page.goto(`${addr}/ui/`)
  const elapsed = () => (Date.now() - noticed) / 1000
  const near = (where, shown, least) => assert.ok(shown >= least, `${where} shows ${shown} s, but it failed at least ${least} s ago`)
  const shown = page.locator('.ailing .num').first()
  await shown.waitFor()
  await shoot(page, 'unhealthy-after-election')
  const roughly = (s) => (s < 60 ? s - 5 : Math.floor((s - 5) / 60) * 60) // the page may round to minutes
  near('the page', seconds(await shown.innerText()), roughly(elapsed()))

  const least = elapsed() - 2
  const status = execFileSync(starling, ['status', 'shop', '--addr', addr], { encoding: 'utf8' })
  near('status', seconds(/^shop +r1 +1\/1 +(\S+)/m.exec(status)[1]), least)
})
