// A build that is started and staged on the page.
import assert from 'node:assert/strict'
import path from 'node:path'
import { test } from 'node:test'
import { findings } from './axe.mjs'
import { launch, open, shoot } from './browser.mjs'
import { api, Repo, startWorld, until } from './world.mjs'

test('the page builds without deploying, and lists where the build is ready', async (t) => {
  const world = await startWorld(['--regions', '2', '--servers', '1', '--machines', '2'])
  t.after(() => world.stop())
  const browser = await launch()
  t.after(() => browser.close())
  const addr = world.servers[0].http, repo = new Repo(path.join(world.dir, 'shop'))
  repo.commit('candidate')
  await until('the app is applied', () => api(addr, 'PUT', '/v1/apps/shop', repo.app('shop', { waves: ['100%'] })))
  const { page } = await open(browser)
  await page.goto(`${addr}/ui/apps/shop`)
  await page.locator('[data-action=build]').click()
  const dialog = page.getByRole('dialog')
  await dialog.getByLabel('Also stage it on the machines').check()
  await shoot(page, 'build-dialog')
  await dialog.getByRole('button', { name: 'Build' }).click()
  await page.locator('.deployment[data-phase=succeeded]').getByText('2 of 2 machines').waitFor()
  assert.equal(await page.locator('[data-action=rollback]').count(), 0)
  await shoot(page, 'build')

  await page.locator('.crumbs').getByRole('link', { name: 'shop' }).click()
  await page.locator('.builds tr', { hasText: 'staged' }).getByText('r1, r2').waitFor()
  await page.getByText('Not deployed yet:').waitFor()
  await shoot(page, 'builds')
  assert.deepEqual(await findings(page), [])
})
