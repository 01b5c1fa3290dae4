// The page tells what is true of apps and deployments, and offers only what can work. All tests share a cluster of two regions.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { after, before, describe, test } from 'node:test'
import { findings } from './axe.mjs'
import { shows, startScene, textOf } from './scene.mjs'
import { api, until } from './world.mjs'

let s
before(async () => { s = await startScene(['--regions', '2', '--servers', '1', '--machines', '4']) })
after(() => s?.stop())

const timeout = 600_000
const panel = (page, name) => page.getByRole('region', { name, exact: true })
const action = (page, name) => page.locator(`[data-action=${name}]`)
const confirm = (page, name) => page.getByRole('dialog').getByRole('button', { name, exact: true }).click()
const setSecret = async (app, name, value) => assert.ok((await fetch(`${s.world.servers[0].http}/v1/apps/${app}/secrets/${name}`, { method: 'PUT', body: value })).ok)

/** offered lists the buttons of a deployment, once the page has heard what is possible. */
async function offered(page) {
  const group = page.getByRole('group', { name: 'Actions' })
  const names = await group.evaluate((el) => (el.matches('[aria-busy=true], :has([aria-busy=true])') ? null : [...el.querySelectorAll('[data-action]')].map((b) => b.dataset.action)))
  return names?.join(' ')
}

void describe('while all machines answer', { concurrency: 4, timeout }, () => {
  void test('a changed secret of an environment that only takes promotions is rolled out with a button', async (t) => {
    const repo = s.repo('shop')
    const apply = (environment, deploy) => s.apply(repo, `shop-${environment.name}`, deploy, { source: { git: repo.dir }, environment: { family: 'shop', ...environment } })
    await apply({ name: 'staging', order: 1 })
    await apply({ name: 'production', order: 2, promote_from: 'staging' }, { secrets: ['DB_PASSWORD'] })
    await setSecret('shop-production', 'DB_PASSWORD', 'first-value')
    await s.deploy({ app: 'shop-staging', sha: repo.commit('Open the shop') })
    const first = await s.reaches(await until('a promotion', () => s.call('POST', '/deployments', { app: 'shop-production', promote_from: 'staging' })), 'succeeded')

    const page = await s.visit(t, '/apps/shop-production')
    const secrets = panel(page, 'Secrets')
    await secrets.getByRole('button', { name: 'Change DB_PASSWORD' }).click()
    assert.doesNotMatch(await textOf(secrets), /not rolled out/)
    await page.getByLabel('Value').fill('second-value')
    await confirm(page, 'Set')
    await shows(page, 'row-05', async () => assert.match(await textOf(secrets), /DB_PASSWORD\s*not rolled out.*Roll out…/s))
    await secrets.getByRole('button', { name: 'Roll out…' }).click()
    await confirm(page, 'Roll out')
    await page.waitForURL(/deployments/)
    const second = await s.reaches({ id: page.url().split('/').pop() }, 'succeeded')
    const [{ version, pending }] = await s.call('GET', '/apps/shop-production/secrets')
    assert.deepEqual([second.sha, second.artifact, second.spec.deploy.secret_versions.DB_PASSWORD, pending], [first.sha, first.artifact, version, undefined])
  })

  void test('a declared secret that is not set is listed as missing', async (t) => {
    await s.apply(s.repo('mail'), 'mail', { secrets: ['SMTP_PASSWORD'], secret_files: ['dkim.key'] })
    const page = await s.visit(t, '/apps/mail')
    const secrets = panel(page, 'Secrets')
    await shows(page, 'row-12', async () => assert.match(await textOf(secrets), /SMTP_PASSWORD\s*missing.*dkim.key\s*missing/s))
    assert.deepEqual(await findings(page), [])
    assert.deepEqual(await s.call('GET', '/apps/mail/secrets'), [], 'scripts get only those that are set')
    await secrets.getByRole('button', { name: 'Set SMTP_PASSWORD' }).click()
    await page.getByLabel('Value').fill('some-value')
    await confirm(page, 'Set')
    await secrets.getByRole('button', { name: 'Change SMTP_PASSWORD' }).waitFor()
  })

  void test('a release that a watch has rolled back is no success, and no target of a rollback', async (t) => {
    const repo = s.repo('cart')
    await s.apply(repo, 'cart', { strategy: { traffic: { watch: '10m' } } })
    await s.deploy({ app: 'cart', sha: repo.commit('Show the cart') })
    const bad = await s.deploy({ app: 'cart', sha: repo.commit('Cache the cart') })
    const page = await s.visit(t, '/apps/cart')
    writeFileSync(`${repo.sick('Cache the cart')}.crash`, '')
    const id = await until('the watch rolls it back', async () => (await s.call('GET', `/deployments/${bad.id}`)).reverted_by)
    await s.reaches({ id }, 'succeeded')
    const row = (name) => panel(page, name).getByRole('row').filter({ has: page.locator(`a[href$="${bad.id}"]`) })
    await panel(page, 'Releases').getByRole('button', { name: 'Roll back to release 1' }).waitFor()
    await shows(page, 'row-06', async () => {
      assert.match(await textOf(row('History')), new RegExp(`^\\s*rolled back.*started rollback ${id}`, 's'))
      assert.match(await textOf(row('Releases')), new RegExp(`rejected.*started rollback ${id}`, 's'))
      assert.equal(await row('Releases').getByRole('button').count(), 0)
    })

    await page.getByRole('link', { name: 'Overview' }).click()
    await page.getByRole('button', { name: 'failed', exact: true }).click()
    await page.locator(`[id="row-${bad.id}"]`).getByText('rolled back').click()
    await page.locator('.title-right').getByText('rolled back').waitFor()
  })

  void test('a plan tells how many commits it removes', async (t) => {
    const repo = s.repo('blog')
    await s.apply(repo, 'blog', {}, { build: { command: ['false'], output: 'out' } })
    const old = repo.commit('Write a post')
    const failed = await s.deploy({ app: 'blog', sha: old }, 'failed')
    repo.git('checkout', '--quiet', '-b', 'stale')
    repo.commit('Try a new font')
    repo.git('checkout', '--quiet', 'main')
    repo.commit('Add comments')
    await s.apply(repo, 'blog')
    await s.deploy({ app: 'blog', sha: repo.commit('Add a feed') })

    const page = await s.visit(t, `/deployments/${failed.id}`)
    const dialog = page.getByRole('dialog')
    const plans = (picture, text) => shows(page, picture, async () => assert.match(await textOf(dialog.locator('.plan')), text))
    const choose = async (label) => {
      await page.goto(new URL('/ui/apps/blog', page.url()).href)
      await action(page, 'deploy').click()
      await dialog.getByLabel('Branch or tag').selectOption({ label })
    }
    await t.test('for a retry', async () => {
      await action(page, 'retry').click()
      await plans('row-07', /Removes 2 commits/)
    })
    await t.test('for a typed hash', async () => {
      await choose('by name or hash…')
      await dialog.getByRole('textbox').fill(old.slice(0, 10))
      await plans('row-07-hash', /Removes 2 commits/)
    })
    await t.test('for a stale branch', async () => {
      await choose('stale')
      await plans('row-07-branch', /Try a new font.*Removes 2 commits/s)
    })
  })

  void test('a rollout in two regions', async (t) => {
    const repo = s.repo('search')
    await s.apply(repo, 'search', { targets: 'role == web' })
    const first = await s.deploy({ app: 'search', sha: repo.commit('Search by name') })
    const page = await s.visit(t, `/deployments/${first.id}`, s.world.servers.find((p) => p.region === 'r2').http)
    const go = (url) => page.goto(new URL(`/ui${url}`, page.url()).href)
    const dialog = page.getByRole('dialog')

    await t.test('a first release offers no rollback', async () => {
      await page.locator('.matrix').waitFor()
      await shows(page, 'small-rollback-offered', async () => assert.equal(await offered(page), ''))
    })

    await s.apply(repo, 'search', { targets: 'role == web', strategy: { waves: ['1', '100%'], regions: [['r1'], ['r2']], bake: '5m' } })
    const d = await s.deploy({ app: 'search', sha: repo.commit('Search by colour') }, 'rolling_out')
    const wave = async () => (await s.call('GET', `/deployments/${d.id}`)).wave

    await t.test('during the first wave, the app names the new commit first', async () => {
      await go('/apps/search')
      await shows(page, 'row-11', async () => assert.match(await textOf(panel(page, 'Current release')), /^Rolling out\s+Search by colour.*replaces\s+Search by name/s))
    })

    await t.test('a paused rollout says so in the history, and offers no promotion', async (t) => {
      await s.call('POST', `/deployments/${d.id}/pause`, {})
      t.after(() => s.call('POST', `/deployments/${d.id}/resume`, {}))
      await go(`/deployments/${d.id}`)
      await shows(page, 'small-promote-offered', async () => assert.equal(await offered(page), 'resume abort cancel'))
      await go('/apps/search')
      await panel(page, 'History').getByText(`starling resume ${d.id}`).waitFor()
    })

    await t.test('the question of a promotion stays, and its answer ends no later wave', async () => {
      await go(`/deployments/${d.id}`)
      await action(page, 'promote').click()
      await dialog.waitFor()
      const question = await textOf(dialog)
      assert.match(question, /100% of the machines in r1/)
      await s.call('POST', `/deployments/${d.id}/promote`, {})
      await page.locator('.then').filter({ hasText: 'in r2' }).waitFor()
      await shows(page, 'small-promote-question', async () => assert.equal(await textOf(dialog), question))
      await confirm(page, 'Promote')
      await dialog.getByRole('alert').waitFor()
      assert.equal(await wave(), 1)
    })

    await t.test('the other region shows the progress of both, and promotes', async () => {
      await go(`/deployments/${d.id}`)
      const healthy = (region, text) => page.locator('.matrix tbody tr').filter({ hasText: region }).getByRole('cell').last().filter({ hasText: text }).waitFor()
      await healthy('r1', '2 / 2')
      await healthy('r2', '0 / 2')
      await action(page, 'promote').click()
      await confirm(page, 'Promote')
      await healthy('r2', '1 / 2')
    })

    await s.call('POST', `/deployments/${d.id}/promote`, {})
    await s.reaches(d, 'succeeded')
    await t.test('a rollback names both commits', async () => {
      await go(`/deployments/${d.id}`)
      await action(page, 'rollback').click()
      await shows(page, 'small-rollback-commit', async () => assert.match(await textOf(dialog), /Replaces\s+Search by colour.*Restores\s+Search by name/s))
    })
  })

  void test('an open page follows a freeze, and a hotfix that passes the frozen deployment', async (t) => {
    const repo = s.repo('payroll')
    const freeze = [{ name: 'audit', from: new Date(Date.now() - 60_000).toISOString(), until: new Date(Date.now() + 3_600_000).toISOString() }]
    await s.apply(repo, 'payroll', { strategy: { freeze } })
    const frozen = await s.deploy({ app: 'payroll', sha: repo.commit('Pay weekly') }, 'staging')
    const page = await s.visit(t, `/deployments/${frozen.id}`)
    await shows(page, 'frozen', async () => assert.match(await textOf(page.locator('main')), /frozen.*Blocked by a freeze.*frozen by audit until/s))
    const hotfix = await s.deploy({ app: 'payroll', sha: repo.commit('Pay at all'), ignore_freeze: true })
    await shows(page, 'passed', async () => assert.match(await textOf(page.locator('.ending')), new RegExp(`undo deployment ${hotfix.id}`)))
  })

  void test('no approval is offered during a pause or a freeze', async (t) => {
    const repo = s.repo('ledger')
    await s.apply(repo, 'ledger', { strategy: { approval: true } })
    const sha = repo.commit('Keep the books')
    const d = await s.deploy({ app: 'ledger', sha }, 'awaiting_approval')
    const page = await s.visit(t, `/deployments/${d.id}`)
    await action(page, 'approve').waitFor()
    await s.call('POST', `/deployments/${d.id}/pause`, {})
    await shows(page, 'small-approve-offered', async () => assert.equal(await offered(page), 'resume cancel'))
    await s.call('POST', `/deployments/${d.id}/cancel`, {})

    const freeze = [{ name: 'audit', from: new Date(Date.now() - 60_000).toISOString(), until: new Date(Date.now() + 3_600_000).toISOString() }]
    await s.apply(repo, 'ledger', { strategy: { approval: true, freeze } })
    const frozen = await s.deploy({ app: 'ledger', sha }, 'awaiting_approval')
    await page.goto(new URL(frozen.id, page.url()).href)
    await until('only what works is offered', async () => await offered(page) === 'pause cancel')
    await assert.rejects(s.call('POST', `/deployments/${frozen.id}/approve`, {}), /409/)
    await s.call('POST', `/deployments/${frozen.id}/cancel`, {})
  })
})

void test('while machines fail', { timeout }, async (t) => {
  const repo = s.repo('zoo') // the last by name
  const sha = repo.commit('Feed the animals')
  await Promise.all(Object.entries({ alpha: 'role == web', beta: 'role == web', zoo: 'region == r1' }).map(async ([app, targets]) => {
    await s.apply(repo, app, { targets })
    await s.deploy({ app, sha })
  }))
  const kill = (name) => process.kill(s.world.procs.find((p) => p.name === name).pid, 'SIGKILL')
  kill(s.world.procs.findLast((p) => p.name.startsWith('r2-machine')).name)
  const [one, two] = (await s.call('GET', '/nodes?role=machine')).map((n) => repo.sick(`zoo-${n.name}`))
  writeFileSync(one, 'the database refuses the password\n')
  writeFileSync(two, 'no space left on device\n')
  const page = await s.visit(t, '/apps/zoo')

  await t.test('two reasons are both shown', async () => {
    await panel(page, 'Unhealthy').getByText('on 2 of 2 machines').waitFor()
    await shows(page, 'row-14', async () => assert.match(await textOf(panel(page, 'Unhealthy')), /refuses the password.*no space left/s))
  })

  await t.test('the app that fails comes before those that only miss a machine', async () => {
    await page.goto(new URL('/ui/apps', page.url()).href)
    await page.locator('.grid-row').filter({ hasText: /^alpha.*needs attention/ }).waitFor()
    await shows(page, 'row-08', async () => {
      assert.match(await textOf(page.locator('.grid-row .a-name')), /^zoo\n/)
      assert.match(await textOf(page.getByRole('group', { name: 'Show' })), /unhealthy\s+1\s+attention\s+[2-9]/)
    })
  })

  await t.test('a region that does not answer is named, and its machines are not called healthy', async () => {
    const r2 = s.world.servers.find((p) => p.region === 'r2')
    await api(r2.http, 'PUT', '/v1/apps/remote', repo.app('remote', {}))
    await until('r1 knows the app of r2', () => s.call('GET', '/apps').then((all) => all.some((a) => a.name === 'remote')))
    kill(r2.name)
    await page.goto(new URL('/ui/apps/alpha', page.url()).href)
    await page.getByText('Unreachable: r2.').waitFor()
    await page.locator('.title').getByText('needs attention').waitFor()
    await panel(page, 'Current release').getByText('0 of 2 up to date, 2 unknown').waitFor()
    await page.locator('[data-old=r2]').waitFor()
    assert.equal(await page.locator('[data-standing]').innerText(), 'partly stale')
  })
})
