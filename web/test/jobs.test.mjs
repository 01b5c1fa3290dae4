// Scheduled jobs, and settings that are not rolled out.
import assert from 'node:assert/strict'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { launch, open, problems, shoot } from './browser.mjs'
import { api, Repo, startWorld, until } from './world.mjs'

let world, browser, repo, addr, page

const succeeds = (id) => until('the deployment', async () => (await api(addr, 'GET', `/v1/deployments/${id}`)).phase === 'succeeded', 180_000)

function apply(script) {
  const app = repo.app('shop')
  app.deploy.job = { report: { schedule: '0 3 29 2 *', time_zone: 'Europe/Berlin', run: ['sh', '-c', script] } }
  return api(addr, 'PUT', '/v1/apps/shop', app)
}

const confirm = (name) => page.getByRole('dialog').getByRole('button', { name, exact: true }).click()

async function runNow() {
  await page.getByRole('button', { name: 'Run report now' }).click()
  await confirm('Run')
}

before(async () => {
  world = await startWorld(['--regions', '1', '--servers', '1', '--machines', '1'])
  browser = await launch()
  page = (await open(browser, { viewport: { width: 1360, height: 1000 } })).page
  addr = world.servers[0].http
  repo = new Repo(path.join(world.dir, 'shop'))
  await apply('echo "<b>no database</b>"; exit 3')
  await succeeds((await api(addr, 'POST', '/v1/deployments', { app: 'shop', sha: repo.commit('Open the shop') })).id)
})

after(async () => {
  await browser?.close()
  await world?.stop()
})

test('a failed run shows its reason and output, and succeeds once its fix is rolled out', async () => {
  await page.goto(`${addr}/ui/apps/shop`)
  await runNow()
  await page.locator('[data-job=report]').getByText('exit status 3').waitFor()
  await page.locator('.job-output').getByText('<b>no database</b>').waitFor()
  assert.equal(await page.locator('[data-pending]').count(), 0)

  await apply('echo sent')
  await page.locator('[data-pending]').getByText('deploy.job.report.run').waitFor()
  await shoot(page, 'jobs')
  assert.deepEqual(await problems(page), [])
  await page.getByRole('button', { name: 'Roll them out…' }).click()
  await confirm('Roll out')
  await page.waitForURL(/deployments/)
  await succeeds(path.basename(page.url()))

  await page.goto(`${addr}/ui/apps/shop`)
  await runNow()
  await page.locator('[data-job=report]').getByText('succeeded').waitFor()
  assert.equal(await page.locator('[data-pending]').count(), 0)
})
