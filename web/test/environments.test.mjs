// Environments on the page, in a real Chromium against real processes.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { findings } from './axe.mjs'
import { launch, open, shoot, stayedHome } from './browser.mjs'
import { api, Repo, startWorld, until } from './world.mjs'

void test('the page shows what is ahead of what, and promotes what it has shown or nothing', { timeout: 300_000 }, async (t) => {
  const world = await startWorld(['--regions', '1', '--servers', '1', '--machines', '1'])
  t.after(world.stop)
  const browser = await launch()
  t.after(() => browser.close())
  const addr = world.servers[0].http
  const repo = new Repo(path.join(world.dir, 'repo'))
  writeFileSync(path.join(repo.dir, 'build.sh'), '#!/bin/sh\nmkdir out && cp VERSION out/\n')
  for (const environment of [{ name: 'staging', order: 1 }, { name: 'production', order: 2, promote_from: 'staging' }]) {
    const app = { ...repo.app(`shop-${environment.name}`), source: { git: repo.dir }, deploy: { strategy: { auto_revert: true } }, environment: { family: 'shop', ...environment } }
    await api(addr, 'PUT', `/v1/apps/${app.name}`, app)
  }
  const succeeded = ({ id }) => until(`${id} succeeds`, async () => {
    const d = await api(addr, 'GET', `/v1/deployments/${id}`)
    return d.phase === 'succeeded' && d
  })
  const deploy = async (what) => succeeded(await api(addr, 'POST', '/v1/deployments', what))
  const stage = (subject) => deploy({ app: 'shop-staging', sha: repo.commit(subject) })
  await stage('Show prices with tax')
  await deploy({ app: 'shop-production', promote_from: 'staging' })
  repo.commit('Keep the basket after signing in')
  await stage('Offer delivery on Saturdays')

  const { page, seen } = await open(browser, { viewport: { width: 1200, height: 640 } })
  await page.goto(`${addr}/ui/apps/shop-production`)
  const production = page.locator('[data-environment=production]')
  const promote = production.getByRole('button', { name: 'Promote staging to production' })
  const dialog = page.getByRole('dialog')
  await production.getByText('2 commits behind staging').waitFor()
  await promote.waitFor()
  assert.match(await production.innerText(), /Show prices with tax.*Offer delivery on Saturdays.*Keep the basket/s)
  assert.equal(await page.locator('[data-action=deploy]').count(), 0, 'it takes promotions only')
  await shoot(page, 'environments')
  assert.deepEqual(await findings(page), [])

  await page.setViewportSize({ width: 360, height: 900 })
  await page.emulateMedia({ colorScheme: 'dark' })
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360)
  await promote.click()
  await dialog.getByText('Replaces').waitFor()
  await shoot(page, 'promote-phone')
  assert.deepEqual(await findings(page), [])

  const newest = await stage('Round the total once')
  await production.getByText('3 commits behind staging').waitFor()
  await dialog.getByRole('button', { name: 'Promote' }).click()
  await dialog.getByText('staging runs a different release than expected').waitFor()
  await page.keyboard.press('Escape')
  await promote.click()
  await dialog.getByRole('button', { name: 'Promote' }).click()
  await page.waitForURL(/deployments/)
  await page.getByRole('link', { name: 'proven in staging' }).waitFor()
  const promoted = await succeeded({ id: page.url().split('/').pop() })
  assert.deepEqual([promoted.app, promoted.sha, promoted.artifact, promoted.attempt], ['shop-production', newest.sha, newest.artifact, 0])
  await page.goBack()
  await production.getByText('same as staging').waitFor()
  assert.equal(await promote.count(), 0)

  await succeeded(await api(addr, 'POST', '/v1/apps/shop-staging/rollback', {}))
  await succeeded(await api(addr, 'POST', '/v1/apps/shop-staging/stop', {}))
  await page.getByText('Not proven: it is stopped.').waitFor()
  await production.getByText('1 commit ahead of staging').waitFor()
  assert.ok(await promote.isDisabled())
  stayedHome(seen, addr)
})
