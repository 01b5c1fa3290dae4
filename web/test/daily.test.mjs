// After a failure: finding the line in the log and retrying, on a laptop and on a phone.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { clippedOnPhone, launch, open, shoot } from './browser.mjs'
import { api, Repo, starling, startWorld, until } from './world.mjs'

let world, browser, repo, addr, page, failed

const reaches = (id, phase) => until(phase, async () => {
  const d = await api(addr, 'GET', `/v1/deployments/${id}`)
  return d.phase === phase && d
}, 180_000)

function apply(post, env = {}) {
  const app = repo.app('shop')
  app.deploy.health.deadline = '1m'
  app.deploy.env = env
  app.deploy.hooks = { deployment: { post: [post] } }
  return api(addr, 'PUT', '/v1/apps/shop', app)
}

/** confirm answers the open dialog, and returns the deployment that it starts once that has succeeded. */
async function confirm(name) {
  const from = page.url()
  await page.getByRole('dialog').getByRole('button', { name, exact: true }).click()
  await page.waitForURL((url) => url.href !== from)
  return reaches(path.basename(page.url()), 'succeeded')
}

async function download() {
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'Download' }).click()])
  return readFileSync(await file.path(), 'utf8')
}

before(async () => {
  world = await startWorld(['--regions', '1', '--servers', '1', '--machines', '2'])
  browser = await launch()
  page = (await open(browser, { viewport: { width: 1360, height: 900 } })).page
  addr = world.servers[0].http
  repo = new Repo(path.join(world.dir, 'shop'))
  await apply('true')
  await reaches((await api(addr, 'POST', '/v1/deployments', { app: 'shop', sha: repo.commit('Open the shop') })).id, 'succeeded')
  for (const subject of ['Add a cart', 'Add prices', 'Add taxes', 'Add coupons', 'Add a search', 'Add reviews']) repo.commit(subject)
  repo.git('checkout', '-b', 'fix/checkout')
  repo.commit('Round the total')
  await apply('false') // fails after all machines are healthy
  failed = await reaches((await api(addr, 'POST', '/v1/deployments', { app: 'shop', ref: 'fix/checkout', priority: 7, rebuild: true })).id, 'failed')
  execFileSync(starling, ['secret', 'import', 'shop', '-', '--addr', addr], { input: 'PAYMENT_PROVIDER_WEBHOOK_SECRET=value\nDATABASE_URL=value', stdio: 'pipe' })
  await apply('true', { CURRENCY: 'EUR', LOG: 'info', MODE: 'live', THEME: 'dark', ZONE: 'UTC' }) // a long plan
})

after(async () => {
  await browser?.close()
  await world?.stop()
})

for (const [name, viewport] of Object.entries({ laptop: { width: 1360, height: 900 }, phone: { width: 390, height: 844 } })) {
  void test(`no button is cut off on a ${name}`, async () => {
    const { page: small, context } = await open(browser, { viewport })
    const pages = { overview: ['', '.commit'], apps: ['apps', '.commit'], cluster: ['cluster', '[data-machine]'], failed: [`deployments/${failed.id}`, '.log'], app: ['apps/shop', '[aria-label^="Delete PAY"]'] }
    for (const [title, [url, loaded]] of Object.entries(pages)) {
      await small.goto(`${addr}/ui/${url}`)
      await small.locator(loaded).first().waitFor({ state: 'attached' })
      await shoot(small, `${name}-${title}`)
      assert.equal(await small.evaluate(() => document.documentElement.scrollWidth), viewport.width, title)
    }
    const hidden = await small.getByRole('region', { name: 'Secrets' }).locator('table').evaluate((el) => Math.max(0, el.scrollWidth - el.parentElement.clientWidth))
    await small.getByRole('button', { name: 'Deploy…' }).click()
    await small.getByRole('heading', { name: 'Plan' }).waitFor()
    await shoot(small, `${name}-deploy`)
    const dialog = await small.getByRole('dialog').boundingBox()
    const button = await small.getByRole('button', { name: 'Deploy', exact: true }).boundingBox()
    await context.close()
    assert.deepEqual({ hidden, inSight: button.y + button.height <= Math.min(viewport.height, dialog.y + dialog.height) }, { hidden: 0, inSight: true })
  })
}

void test('a phone shows the state of servers without scrolling sideways', async () => {
  await page.goto(`${addr}/ui/cluster`)
  await page.getByRole('columnheader', { name: 'Last contact' }).waitFor()
  assert.equal(await clippedOnPhone(page.locator('[data-server]').getByText('alive')), 0)
})

void test('a failed deployment has no green bar, and names its branch in lists', async () => {
  await page.goto(`${addr}/ui/`)
  const row = page.getByRole('row').filter({ hasText: 'Round the total' })
  await row.locator('.machines').waitFor()
  assert.equal(await row.locator('.bar-healthy, .bar-staged').count(), 0)
  assert.match(await row.textContent(), /fix\/checkout/)
})

void test('a build log has times, and is searched and downloaded', async () => {
  await page.goto(`${addr}/ui/deployments/${failed.id}`)
  await page.getByLabel('Search the log').fill('COMPILE round')
  await page.getByRole('log', { name: 'Log', exact: true }).filter({ hasText: /^\S+T\d\d:\d\d:\d\dZ compile Round the total$/ }).waitFor()
  assert.match(await download(), /Z fetch Round the total\n\S+Z compile/)
  const record = await api(addr, 'GET', `/v1/deployments/${failed.id}`)
  assert.ok(record.log_times['build.1'], 'the times must outlast the leader')
})

void test('a retry deploys the same commit, although the branch has moved', async () => {
  repo.commit('Not reviewed yet')
  await page.goto(`${addr}/ui/deployments/${failed.id}`)
  await page.getByRole('button', { name: 'Retry…' }).click()
  assert.match(await page.getByRole('dialog').locator('.plan').textContent(), /Artifactwill be rebuilt.*plus the build/)
  await shoot(page, 'retry')
  const d = await confirm('Retry')
  assert.deepEqual([d.sha, d.branch, d.priority, d.rebuild], [failed.sha, 'fix/checkout', 7, true])
})

void test('the dialog records the branch, and an app’s output has times', async () => {
  await page.goto(`${addr}/ui/apps/shop`)
  await page.getByRole('button', { name: 'Deploy…' }).click()
  assert.equal((await confirm('Deploy')).branch, 'main')
  await page.locator('.byline').getByText('from main').waitFor()
  for (const [url, part] of [['apps', '.a-runs'], ['apps/shop', '.running'], ['apps/shop', '.history']]) {
    await page.goto(`${addr}/ui/${url}`)
    await page.locator(part).getByText('main', { exact: true }).first().waitFor()
  }
  await page.getByRole('button', { name: 'Follow' }).click()
  await page.getByText('serving Add reviews').waitFor()
  assert.match(await download(), /T\d\d:\d\d:\d\dZ serving Add reviews/)
})
