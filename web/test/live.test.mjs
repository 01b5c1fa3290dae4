// The page in many tabs, and without a leader.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { findings } from './axe.mjs'
import { launch, live, open, patienceMS, shoot, stayedHome } from './browser.mjs'
import { api, end, Repo, restart, starling, startWorld, until } from './world.mjs'

const host = 'starling.test' // loopback, under a name that makes no secure context

let browser

before(async () => { browser = await launch(`--host-resolver-rules=MAP ${host} 127.0.0.1`, '--no-proxy-server') })
after(() => browser?.close())

/** deploy makes an app, and returns its first deployment once that has reached a phase. */
async function deploy(addr, app, sha, phase) {
  await api(addr, 'PUT', `/v1/apps/${app.name}`, app)
  const { id } = await api(addr, 'POST', '/v1/deployments', { app: app.name, sha })
  return until(phase, async () => (await api(addr, 'GET', `/v1/deployments/${id}`)).phase === phase && id, 180_000)
}

// noteStreams runs in a tab: holds(part) counts its open streams with that in their path.
function noteStreams() {
  const real = fetch
  const all = []
  globalThis.fetch = async (url, init) => {
    const res = await real(url, init)
    if (res.headers.get('Content-Type') === 'text/event-stream') all.push({ url, signal: init.signal })
    return res
  }
  globalThis.holds = (part) => all.filter((s) => s.url.includes(part) && !s.signal.aborted).length
}

async function holders(tabs, part = '/v1/events') {
  const held = await Promise.all(tabs.map((tab) => tab.evaluate((part) => globalThis.holds(part), part)))
  return tabs.filter((_, i) => held[i] > 0)
}

const holder = (tabs) => until('one tab holds the stream', async () => { const all = await holders(tabs); return all.length === 1 && all[0] })

const go = (tab, to) => tab.evaluate((to) => { history.pushState(null, '', `/ui${to}`); dispatchEvent(new PopStateEvent('popstate')) }, to)

void test('ten tabs', { timeout: 900_000 }, async (t) => {
  const world = await startWorld(['--regions', '1', '--servers', '1', '--machines', '1'])
  const [server] = world.servers
  const addr = server.http
  let again
  t.after(async () => { if (again) await end(again); await world.stop() })
  const reconfigure = (change) => {
    const file = path.join(server.dir, 'agent.hcl')
    writeFileSync(file, change(readFileSync(file, 'utf8')))
    process.kill(again?.pid ?? server.pid, 'SIGKILL')
    again = restart(server)
  }
  const repo = new Repo(path.join(world.dir, 'repo'))
  const said = path.join(world.dir, 'said')
  writeFileSync(said, 'begun\n')
  writeFileSync(path.join(repo.dir, 'run.sh'), `#!/bin/sh\nexec tail -f ${said}\n`)
  const sha = repo.commit('v1')
  const [, waiting] = await Promise.all([deploy(addr, repo.app('talker'), sha, 'succeeded'), deploy(addr, repo.app('ledger', { approval: true }), sha, 'awaiting_approval')])
  reconfigure((config) => config.replace('acl = false', 'acl = true'))
  const { secret } = await until('tokens', () => api(addr, 'POST', '/v1/acl/bootstrap'))
  const call = (method, url, body) => api(addr, method, url, body, { Authorization: `Bearer ${secret}` })

  const { context, page } = await open(browser, { ignoreHTTPSErrors: true, viewport: { width: 800, height: 400 } })
  t.after(() => context.close())
  context.setDefaultTimeout(3 * patienceMS) // ten tabs work at once
  const errors = []
  context.on('weberror', (e) => errors.push(`${e.error()}`))
  await context.addInitScript(noteStreams)
  let origin = addr.replace('127.0.0.1', host)
  let tabs = [page]
  const each = (f) => Promise.all(tabs.map(f))
  const signIn = async (tab, secret) => {
    await tab.getByLabel('Token').fill(secret)
    await tab.keyboard.press('Enter')
    await tab.locator('.grid-row').first().waitFor()
    await live(tab)
  }
  const protocol = (tab) => tab.evaluate(() => [performance.getEntriesByType('navigation')[0].nextHopProtocol, isSecureContext])
  const change = (name) => call('PUT', `/v1/apps/${name}`, repo.app(name))
  const told = (name, some = tabs) => Promise.all(some.map(async (tab) => {
    await tab.locator('.feed li').filter({ hasText: name }).waitFor() // strict: once
    assert.equal(await tab.locator('[data-gap]').count(), 0)
  }))
  const allFollow = async (line) => {
    await each(async (tab) => {
      await go(tab, '/apps/talker')
      await tab.getByRole('button', { name: 'Follow' }).press('Enter')
      await tab.getByRole('log').filter({ hasText: 'begun' }).waitFor()
    })
    appendFileSync(said, `${line}\n`)
    await each(async (tab) => assert.deepEqual((await tab.getByRole('log').filter({ hasText: line }).innerText()).match(RegExp(`begun|${line}`, 'g')), ['begun', line]))
  }

  await t.test('share one stream over HTTP/1.1, in no secure context', async () => {
    while (tabs.length < 11) tabs.push(await context.newPage()) // one will be closed
    await each((tab) => tab.goto(`${origin}/ui/`))
    await page.getByLabel('Token').waitFor()
    assert.deepEqual(await findings(page), [], 'the sign-in')
    await each((tab) => signIn(tab, secret))
    assert.deepEqual(await protocol(page), ['http/1.1', false])
    await holder(tabs)
    await change('first')
    await told('first')
  })

  await t.test('miss nothing when the tab with the stream is closed, is frozen, or hangs', async () => {
    const closed = await holder(tabs)
    tabs = tabs.filter((tab) => tab !== closed)
    await Promise.all([closed.close(), change('closed')])
    await told('closed')
    for (const how of ['frozen', 'hung']) {
      const tab = await holder(tabs)
      const others = tabs.filter((other) => other !== tab)
      const devtools = await context.newCDPSession(tab)
      // Chromium freezes no tab that a test drives: this one gets the events, and is stopped in between.
      const announce = (name) => how === 'frozen' && tab.evaluate((name) => document.dispatchEvent(new Event(name)), name)
      await announce('freeze')
      await devtools.send('Debugger.enable')
      await Promise.all([new Promise((stopped) => devtools.once('Debugger.paused', stopped)), devtools.send('Debugger.pause')])
      await change(how)
      await told(how, others)
      await devtools.send('Debugger.resume')
      await announce('resume')
      await change('after-' + how[0])
      await told('after-' + how[0])
      await told(how)
    }
    await holder(tabs)
  })

  await t.test('go on after a restart of their server, which knows no token at first', async () => {
    reconfigure((config) => config)
    await until('it is back', () => change('restarted'))
    await told('restarted')
    await each(live)
  })

  await t.test('all follow a deployment, the apps, the cluster, and what an app prints', async () => {
    await each((tab) => go(tab, `/deployments/${waiting}`))
    await call('POST', `/v1/deployments/${waiting}/pause`, {})
    await each(async (tab) => {
      await tab.locator('[data-action=resume]').waitFor()
      await go(tab, '/apps')
      await tab.locator('[data-condition]').first().waitFor()
      await go(tab, '/cluster')
      await tab.locator('[data-cache]').first().waitFor()
    })
    await allFollow('over one')
  })

  await t.test('with ten tokens share nothing, and none hangs', async () => {
    await each(async (tab) => { await go(tab, '/'); await tab.getByRole('button', { name: 'Sign out' }).press('Enter') })
    await until('no stream is left', async () => (await holders(tabs)).length === 0)
    const [out, ...rest] = tabs
    const enter = async (tab, i) => {
      const own = await call('POST', '/v1/acl/tokens', { name: `viewer-${i}`, role: 'viewer' })
      await Promise.all([tab.waitForRequest((r) => r.url().includes('/v1/events') && r.headers().authorization === `Bearer ${own.secret}`), signIn(tab, own.secret)])
    }
    await Promise.all(rest.map(enter))
    await change('private')
    await told('private', rest)
    assert.match(await out.locator('[data-standing]').getAttribute('title'), /none yet/, 'a tab without a token has heard something')
    await enter(out, 9)
    await change('tenth')
    await told('tenth')
  })

  await t.test('speak HTTP/2 to a server with TLS, where every stream stays open', async () => {
    execFileSync(starling, ['tls', 'ca', 'create', '--cluster', 'tabs'], { cwd: repo.dir })
    execFileSync(starling, ['tls', 'cert', 'create', '--name', 's1', '--region', 'r1', '--role', 'server', '--host', host], { cwd: repo.dir })
    reconfigure((config) => config.replace('tls = false', 'tls = true').replace('tls {', `tls {\n  http_cert = "${repo.dir}/http.pem"\n  http_key = "${repo.dir}/http-key.pem"`))
    origin = origin.replace('http:', 'https:')
    await until('it is ready', async () => (await context.request.get(`${addr.replace('http:', 'https:')}/v1/apps/talker/logs`, { headers: { Authorization: `Bearer ${secret}` } })).ok())
    await context.addInitScript((secret) => sessionStorage.setItem('starling.token', secret), secret)
    await each((tab) => tab.goto(`${origin}/ui/apps/talker`))
    assert.deepEqual(await protocol(tabs[0]), ['h2', true])
    await allFollow('over two')
    assert.equal((await holders(tabs, '/logs')).length, 10)
    await holder(tabs)
  })
  assert.deepEqual(errors, [])
})

void test('without a leader pages show the last known state as old, and recover by themselves', { timeout: 600_000 }, async (t) => {
  const world = await startWorld(['--regions', '2', '--servers', '3', '--machines', '2'])
  const again = []
  t.after(async () => { await Promise.all(again.map((p) => end(p))); await world.stop() })
  const far = world.servers.find((s) => s.region === 'r2').http
  const near = world.servers.filter((s) => s.region === 'r1')
  const repo = new Repo(path.join(world.dir, 'repo'))
  const id = await deploy(near[0].http, repo.app('checkout', { waves: ['100%'] }), repo.commit('v1'), 'succeeded')
  await until('the other region has a copy', async () => (await api(far, 'GET', `/v1/deployments/${id}?stale`)).phase === 'succeeded')
  const { name } = await api(near[0].http, 'GET', '/v1/status/leader')
  const addr = near.find((s) => s.name !== name).http
  const lost = near.filter((s) => s.http !== addr)
  const { context, page, seen } = await open(browser)
  await page.goto(`${addr}/ui/apps/checkout`)
  await live(page)
  const held = page.locator('tr.present .held').filter({ hasText: '100 %' })
  await held.waitFor()

  for (const s of lost) process.kill(s.pid, 'SIGKILL')
  const old = async (tab, shown) => {
    await tab.locator('[data-standing=old]').waitFor()
    await tab.locator('[data-old=r1]').filter({ hasText: 'Last known state' }).waitFor()
    await tab.locator(shown).first().waitFor()
    await tab.waitForFunction(() => !document.querySelector('main').textContent.includes('Loading…'))
    assert.deepEqual(await tab.getByRole('alert').allInnerTexts(), [], tab.url())
  }
  await old(page, '.history')
  assert.match(await page.locator('[data-old]').innerText(), /state as of .*\d:\d\d/)
  assert.deepEqual(await findings(page), [])
  assert.ok(await held.isVisible(), 'what only the leader knew stays')
  await shoot(page, 'old-light')
  const fresh = await context.newPage()
  const shown = { '/': '.grid-row', '/apps': '.apps:has(.unheard) .grid-row', '/apps/checkout': 'tr.present', [`/deployments/${id}`]: '.deployment[data-phase=succeeded]', '/cluster': '[data-server]' }
  for (const [url, what] of Object.entries(shown)) {
    await fresh.goto(`${addr}/ui${url}`)
    await old(fresh, what)
  }
  await fresh.locator('[data-region=r2]').filter({ hasText: 'unknown' }).waitFor()
  const abroad = await open(browser)
  await abroad.page.goto(`${far}/ui/apps/checkout`)
  await old(abroad.page, 'tr.present')

  const tabs = [page, fresh, abroad.page]
  let loads = 0
  for (const tab of tabs) tab.on('load', () => loads++)
  again.push(...lost.map(restart))
  for (const tab of tabs) {
    await live(tab)
    await tab.locator('[data-old]').waitFor({ state: 'detached' })
  }
  await fresh.locator('[data-cache] .meter').first().waitFor()
  await until('a change', () => api(addr, 'PUT', '/v1/apps/checkout', repo.app('checkout', { waves: ['37%', '100%'] })))
  for (const tab of [page, abroad.page]) await tab.locator('.spec').filter({ hasText: '37%' }).waitFor({ state: 'attached' })
  assert.equal(loads, 0)
  stayedHome(seen, addr)
  stayedHome(abroad.seen, far)
  await Promise.all([context.close(), abroad.context.close()])
})
