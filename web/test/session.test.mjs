// Tokens, sessions, lost answers and small screens: one server with tokens and a real OpenID provider.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { launch, live, open, shoot } from './browser.mjs'
import { api, end, Repo, restart, startProvider, startWorld, until } from './world.mjs'

const longName = `deploy${'x'.repeat(57)}`

let world, server, provider, browser, addr, repo, operator, long, first, second

const call = (method, url, body, secret = operator) => api(addr, method, url, body, { Authorization: `Bearer ${secret}` })
const reach = (phase, id) => until(phase, async () => { const d = await call('GET', `/v1/deployments/${id}`); return d.phase === phase && d }, 180_000)
const newToken = (name, role) => call('POST', '/v1/acl/tokens', { name, role })

before(async () => {
  world = await startWorld(['--regions', '1', '--servers', '1', '--machines', '1'])
  const started = await startProvider(world.dir)
  provider = started.provider
  const [proc] = world.servers
  addr = proc.http
  const file = path.join(proc.dir, 'agent.hcl')
  writeFileSync(file, readFileSync(file, 'utf8').replace('acl = false', 'acl = true').replace(/^server {/m, `server {\n  sign_in {\n    issuer = "${started.issuer}"\n    client_id = "starling"\n  }`))
  process.kill(proc.pid, 'SIGKILL')
  await until('the server is gone', () => fetch(addr).then(() => false, () => true))
  server = restart(proc)
  browser = await launch()
  operator = (await until('tokens', () => api(addr, 'POST', '/v1/acl/bootstrap'))).secret
  await until('rules', () => call('PUT', '/v1/acl/rules', { rules: [{ name: 'engineers', groups: ['engineers'], role: 'approver' }] }))
  long = (await newToken(longName, 'deployer')).secret
  repo = new Repo(path.join(world.dir, 'repo'))
  await call('PUT', '/v1/apps/shop', repo.app('shop', { waves: ['100%'] }))
  const deploy = async (version) => reach('succeeded', (await call('POST', '/v1/deployments', { app: 'shop', sha: repo.commit(version) }, long)).id)
  first = await deploy('v1')
  second = await deploy('v2')
}, { timeout: 600_000 })

after(async () => {
  provider?.stdin.end()
  await browser?.close()
  if (server) await end(server)
  await world?.stop()
})

/** visit opens a page that must not break, and signs in if a token is given. */
async function visit(t, url, secret) {
  const { context, page, seen } = await open(browser)
  t.after(async () => { await context.close(); assert.deepEqual(seen.errors, []) })
  await page.goto(`${addr}/ui${url}`)
  if (secret) {
    await enter(page, secret)
    await live(page)
  }
  return page
}

async function enter(page, secret) {
  await page.getByLabel('Token').fill(secret)
  await page.keyboard.press('Enter')
}

async function visitAs(t, url, user) {
  const page = await visit(t, url)
  await page.getByRole('button', { name: 'Sign in with' }).click()
  await page.getByLabel('User').fill(user)
  await page.keyboard.press('Enter')
  await live(page)
  return page
}

const alert = (page, text) => page.getByRole('alert').filter({ hasText: text })
const mark = (page) => page.locator('[data-standing]').innerText()

/** shown waits for something, and takes a picture whether it comes or not. */
const shown = (locator, picture) => locator.waitFor().finally(() => shoot(locator.page(), picture))

void test('with tokens and people', { concurrency: 3, timeout: 900_000 }, async (all) => {
  const cases = []
  const it = (name, run) => cases.push(all.test(name, run))

  it('a read that hangs makes the page stale, and is tried again', async (t) => {
    const page = await visit(t, '/apps', operator)
    await page.locator('[data-condition]').first().waitFor()
    await page.route(/v1\/status\/apps/, () => {})
    await shown(page.locator('[data-standing=overdue]'), 'hanging-read')
    await page.getByRole('status').filter({ hasText: 'last known state' }).waitFor()
    await page.route(/v1\/status\/apps/, (route) => route.continue()) // but not the request that hangs
    await live(page)
  })

  it('an action whose answer is lost is done once', async (t) => {
    const page = await visit(t, `/deployments/${second.id}`, operator)
    const dialog = page.getByRole('dialog')
    const all = async () => [...await call('GET', '/v1/deployments?app=shop'), ...await call('GET', '/v1/apps/shop/builds')].map((d) => d.id)
    for (const [action, url] of [['rollback', /\/rollback$/], ['restart', /\/restart$/], ['build', /v1\/builds$/]]) {
      const earlier = await all()
      await page.locator(`[data-action=${action}]`).click()
      if (action === 'rollback') await dialog.locator('.plan').waitFor()
      const lost = Promise.withResolvers()
      await page.route(url, async (route) => {
        lost.resolve(await (await route.fetch()).json())
        await route.abort('connectionreset')
      }, { times: 1 })
      await dialog.locator('[type=submit]').click()
      const { id } = await lost.promise
      const said = await dialog.getByRole('alert').innerText()
      await reach('succeeded', id)
      await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange'))) // the page reads everything again
      await dialog.locator('[type=submit]').click()
      await dialog.waitFor({ state: 'detached' })
      await page.locator('.deployment[data-phase=succeeded]').waitFor()
      const opened = page.url()
      await page.goto(`${addr}/ui/apps/shop`)
      await shown(page.locator('.history'), `lost-${action}`)
      assert.deepEqual((await all()).filter((other) => !earlier.includes(other)), [id], action)
      assert.equal(opened, `${addr}/ui/deployments/${id}`)
      assert.match(said, /may or may not have been done/)
    }
  })

  it('a revoked token leads to the form at its first refusal', async (t) => {
    const token = await newToken('brief', 'viewer')
    const page = await visit(t, '/', token.secret)
    await page.locator('.grid-row').first().waitFor()
    let refusals = 0
    await page.route(/v1\/events/, (route) => refusals++ === 0 && route.continue()) // further attempts must not be needed
    await call('DELETE', `/v1/acl/tokens/${token.id}`)
    await shown(alert(page, 'invalid, expired or revoked'), 'revoked-token')
    assert.equal(await mark(page), 'signed out')
    assert.equal(await page.locator('.grid-row, .who, .broken').count(), 0)
    await page.unroute(/v1\/events/)
    await enter(page, operator)
    await live(page)
    await page.getByRole('button', { name: 'Sign out' }).click()
    await page.getByLabel('Token').waitFor()
    assert.equal(await mark(page), 'signed out')
  })

  it('a token with characters that no header can hold is invalid', async (t) => {
    const page = await visit(t, '/')
    await Promise.all([page.waitForFunction(() => sessionStorage.getItem('starling.token')), enter(page, `${operator.slice(0, 12)}…`)])
    await page.reload()
    await shown(alert(page, 'invalid'), 'pasted-token')
    await page.getByRole('button', { name: 'Sign in with' }).waitFor()
    await enter(page, operator)
    await live(page)
  })

  it('two people approve, and neither counts twice', async (t) => {
    await call('PUT', '/v1/apps/ledger', repo.app('ledger', { waves: ['100%'], approval: true, approvers: { count: 2, groups: ['engineers'] } }))
    const { id } = await call('POST', '/v1/deployments', { app: 'ledger', sha: first.sha })
    const [ada, bob] = await Promise.all(['ada', 'bob'].map((user) => visitAs(t, `/deployments/${id}`, user)))
    await reach('awaiting_approval', id)
    const approve = async (page) => {
      await page.locator('[data-action=approve]').click()
      await page.getByText('the approval applies only to this plan').waitFor()
      await page.locator('dialog [type=submit]').click()
    }
    await ada.route(/\/approve$/, async (route) => { await route.fetch(); await route.abort('connectionreset') }, { times: 1 })
    await approve(ada)
    await ada.locator('dialog [role=alert]').waitFor()
    await Promise.all([ada.waitForResponse(/\/approve$/), ada.locator('dialog [type=submit]').click()])
    await shown(bob.locator('.approvals').filter({ hasText: '✓ ada@example.com, 1 more needed from engineers' }), 'one-approval')
    assert.equal((await call('GET', `/v1/deployments/${id}`)).phase, 'awaiting_approval')
    await approve(bob)
    for (const page of [ada, bob]) await page.locator('.deployment[data-phase=succeeded] .approvals').filter({ hasText: '✓ ada@example.com, ✓ bob@example.com' }).waitFor()
  })

  it('a session is renewed, and ends when an operator revokes it', async (t) => {
    const page = await visitAs(t, '/', 'cleo')
    const secret = () => page.evaluate(() => JSON.parse(sessionStorage.getItem('starling.session'))?.secret)
    const old = await secret()
    await page.evaluate(() => { const now = Date.now; Date.now = () => now() + 11 * 60_000 }) // a renewal is due
    const renewed = await until('a renewal', async () => { const s = await secret(); return s !== old && s })
    await page.waitForResponse((r) => r.ok() && r.request().headers().authorization === `Bearer ${renewed}`)
    await live(page)
    await call('POST', '/v1/acl/sessions/revoke', { person: 'cleo@example.com' })
    await shown(alert(page, 'You were signed out'), 'revoked-session')
    assert.equal(await secret(), undefined)
    assert.equal(await mark(page), 'signed out')
  })

  it('an app that is deleted leaves its open page', async (t) => {
    await call('PUT', '/v1/apps/draft', repo.app('draft'))
    const page = await visit(t, '/apps/draft', operator)
    await page.locator('[data-app=draft]').waitFor()
    await call('POST', '/v1/apps/draft/delete', {})
    await shown(alert(page, 'draft'), 'deleted-app')
    assert.equal(await page.locator('[data-app]').count(), 0)
  })

  it('an address that names nothing says so', async (t) => {
    const page = await visit(t, '/', operator)
    for (const [i, url] of ['/apps/%E0', '/deployments/%', '/apps/shop%2Freleases'].entries()) {
      await page.evaluate((url) => history.pushState(null, '', url), `/ui${url}`)
      if (i === 0) await page.reload()
      else await page.evaluate(() => dispatchEvent(new PopStateEvent('popstate')))
      await shown(page.getByRole('heading', { name: `Page not found: ${url}` }), `bad-address-${i}`)
    }
  })

  it('the overview names who deployed at any width', async (t) => {
    const page = await visit(t, '/', operator)
    await page.locator('#filter').fill(first.id)
    const actor = page.locator(`[id="row-${first.id}"] .c-actor`)
    await actor.waitFor()
    for (const width of [1000, 740, 390]) {
      await page.setViewportSize({ width, height: 900 })
      await shoot(page, `actor-${width}`)
      const box = await actor.boundingBox()
      assert.ok(box?.width >= 50 && box.x + box.width <= width, `at ${width} px: ${JSON.stringify(box)}`)
    }
  })

  it('the filter finds a digest', async (t) => {
    const page = await visit(t, '/', operator)
    for (const text of [first.artifact.slice(7, 19), first.artifact]) {
      await page.locator('#filter').fill(text)
      await page.locator(`[id="row-${second.id}"]`).waitFor({ state: 'detached' })
      await shown(page.locator(`[id="row-${first.id}"]`), 'digest-filter')
    }
  })

  it('a long token name does not widen any page on a phone', async (t) => {
    const page = await visit(t, '/', long)
    await page.setViewportSize({ width: 390, height: 844 })
    const pages = { '/': '.grid-row', '/apps': '.grid-row', '/apps/shop': '.history', [`/deployments/${first.id}`]: '.facts', '/cluster': '[data-server]' }
    for (const [url, loaded] of Object.entries(pages)) {
      await page.goto(`${addr}/ui${url}`)
      await page.locator('.who').waitFor()
      await page.locator(loaded).first().waitFor()
      if (url === '/') await shoot(page, 'long-token')
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 390, url)
    }
  })

  await Promise.all(cases)
})
