// Real apps on three machines behind Traefik lose no resource in Chromium during a deployment, a revert and a rollback: make test-assets.
// Each app in testdata shows its release in the heading, the style sheet, the script and a lazily imported script.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { cpSync, globSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { launch } from '../../web/test/browser.mjs'
import { api, end, freePort, root, sleep, startWorld, until } from '../../web/test/world.mjs'

const host = 'shop.example'
const patienceMS = 600_000 // of a deployment, with its build
const authorities = '/etc/ssl/certs/ca-certificates.crt' // Node.js ignores them by default

/** Shop is an app of testdata, in a repository of its own. */
class Shop {
  constructor(world, framework) {
    this.source = path.join(import.meta.dirname, 'testdata', framework)
    this.dir = path.join(world.dir, 'shop')
    this.addr = world.servers[0].http
  }

  async sh(commands) {
    const env = { ...process.env, PATH: `${path.join(root, 'bin')}:${process.env.PATH}`, STARLING_ADDR: this.addr }
    return (await promisify(execFile)('sh', ['-ec', commands], { cwd: this.dir, env, timeout: patienceMS })).stdout
  }

  async commit(release) {
    cpSync(this.source, this.dir, { recursive: true })
    for (const name of globSync('**/*.{html,css,js}', { cwd: this.source })) this.edit(name, (text) => text.replaceAll('@RELEASE@', release))
    await this.sh(`git init -qb main; git add .; git -c user.name=Ada -c user.email=ada@starling.example commit -qm ${release}`)
  }

  edit(name, change) {
    const file = path.join(this.dir, name)
    writeFileSync(file, change(readFileSync(file, 'utf8')))
  }

  /** create applies the file that init writes, with a host name, and with a build that uses Debian's Python packages. */
  async create() {
    await this.sh('starling init')
    this.edit('starling.hcl', (text) => text
      .replace('deploy {', `deploy {\nhosts = ["${host}"]`)
      .replace('build {', `build {\nenv = { NODE_EXTRA_CA_CERTS = "${authorities}", NEXT_TELEMETRY_DISABLED = "1" }`)
      .replace('python3 -m venv', '/usr/bin/python3 -m venv --system-site-packages'))
    await this.sh('starling app apply starling.hcl')
  }

  endpoints() { return api(this.addr, 'GET', '/v1/apps/shop/endpoints') }

  /** deployments lists the oldest first. */
  async deployments() {
    return (await api(this.addr, 'GET', '/v1/deployments?app=shop')).toSorted((a, b) => Date.parse(a.created_at) - Date.parse(b.created_at))
  }
}

/** startTraefik returns two origins. The second removes cookies, so that sticky sessions cannot hide a missing file. */
async function startTraefik(world) {
  const [sticky, cookieless] = [await freePort(), await freePort()]
  const file = path.join(world.dir, 'traefik.yaml')
  writeFileSync(file, 'http: { middlewares: { cookieless: { headers: { customRequestHeaders: { Cookie: "" } } } } }')
  const log = openSync(path.join(world.dir, 'traefik.log'), 'a')
  const child = spawn(process.env.STARLING_TEST_TRAEFIK || 'traefik', [
    '--global.checkNewVersion=false', '--global.sendAnonymousUsage=false',
    `--entryPoints.sticky.address=127.0.0.1:${sticky}`, '--entryPoints.sticky.http.tls=true',
    `--entryPoints.cookieless.address=127.0.0.1:${cookieless}`, '--entryPoints.cookieless.http.tls=true',
    '--entryPoints.cookieless.http.middlewares=cookieless@file', `--providers.file.filename=${file}`,
    `--providers.http.endpoint=${world.servers[0].http}/v1/ingress?format=traefik`,
  ], { stdio: ['ignore', log, log] })
  return { origins: [sticky, cookieless].map((port) => `https://${host}:${port}`), stop: () => end(child) }
}

/** Audience makes the requests, and counts them for each step. */
class Audience {
  steps = []
  assets = new Map() // the content at each path that a page has loaded

  constructor(browser, origins) {
    this.browser = browser
    this.origins = origins
  }

  begin(name) { this.steps.push(this.step = { name, visitors: 0, tabs: 0, resources: 0, direct: 0, failures: [] }) }

  fail(who, what) { this.step.failures.push(`${who}: ${what}`) }

  /** open loads the page as a new visitor. It returns the page's release, and a function that imports the lazy script and closes the page. */
  async open(origin, kind) {
    const who = `${kind}${origin === this.origins[0] ? '' : ' without cookies'}`
    const context = await this.browser.newContext({ ignoreHTTPSErrors: true })
    const page = await context.newPage()
    const responses = []
    const failed = new Set()
    const lose = (request, why) => {
      if (!failed.has(request)) this.fail(who, `${request.url().replace(origin, '')} ${why}`)
      failed.add(request)
    }
    page.on('request', () => this.step.resources++)
    page.on('requestfailed', (r) => lose(r, r.failure().errorText))
    page.on('response', (r) => r.status() >= 400 ? lose(r.request(), r.status()) : responses.push(r))
    // An error that follows a failed resource is its consequence, and does not count again.
    const attempt = (action) => action().catch((err) => { if (!failed.size) this.fail(who, err.message.split('\n')[0]) })
    const release = await attempt(async () => {
      await page.goto(origin)
      return page.textContent('h1')
    })
    const finish = async () => {
      if (release && !failed.size) await attempt(async () => {
        await page.waitForFunction(() => window.app)
        const [, parts] = await Promise.all([
          page.waitForRequest('**/*.js*'), // the script must not have been loaded in advance
          page.evaluate(async () => [
            getComputedStyle(document.querySelector('h1')).getPropertyValue('--release').trim(), window.app.release, (await window.app.lazy()).release,
          ]),
        ])
        assert.deepEqual(parts, [release, release, release], `the page of ${release} has the style and scripts of ${parts.join(', ')}`)
        for (const r of responses.slice(1)) {
          const url = r.url().replace(origin, '')
          if (!this.assets.has(url)) this.assets.set(url, await r.body())
        }
      })
      this.step[kind === 'tab' ? 'tabs' : 'visitors']++
      await context.close()
    }
    return { release, finish }
  }

  /** openTabs opens a tab on a release's page at each origin, and returns the function that finishes them. */
  async openTabs(release) {
    const tabs = await Promise.all(this.origins.map((origin) => until(`a page of ${release}`, async () => {
      const tab = await this.open(origin, 'tab')
      return tab.release === release ? tab : tab.finish()
    }, 120_000)))
    return () => Promise.all(tabs.map((tab) => tab.finish()))
  }

  /** keepVisiting sends new visitors to each origin, and returns the function that stops them. */
  keepVisiting() {
    const stop = new AbortController()
    const loops = Promise.all(this.origins.map(async (origin) => {
      for (; !stop.signal.aborted; await sleep(1000)) await (await this.open(origin, 'visitor')).finish()
    }))
    return () => { stop.abort(); return loops }
  }

  /** askMachines compares content too, because an app may answer for a missing file with its page. */
  async askMachines(endpoints) {
    assert.equal(endpoints.length, 3)
    for (const { machine, address, port } of endpoints) {
      for (const [url, content] of this.assets) {
        const res = await fetch(`http://${address}:${port}${url}`)
        const same = content.equals(await res.bytes())
        this.step.direct++
        if (!res.ok || !same) this.fail(machine, `${url} ${res.ok ? 'differs' : res.status}`)
      }
    }
  }
}

async function play(shop, audience) {
  const askMachines = async () => audience.askMachines(await shop.endpoints())
  const runsEverywhere = (id) => until(`all machines run ${id}`, async () => (await shop.endpoints()).filter((e) => e.release === id).length === 3)
  const newest = async () => (await shop.deployments()).at(-1).id

  audience.begin('deployment')
  let finishTabs = await audience.openTabs('one')
  await shop.commit('two')
  await shop.sh('starling deploy')
  const good = await newest()
  await runsEverywhere(good)
  await finishTabs()
  await askMachines()

  audience.begin('revert')
  finishTabs = await audience.openTabs('two')
  await shop.commit('three')
  await shop.sh('starling deploy --detach')
  const bad = await newest()
  await until('the canary runs', async () => (await shop.endpoints()).some((e) => e.release === bad), patienceMS)
  await shop.sh(`starling pause ${bad}`)
  const finishCanaryTabs = await audience.openTabs('three')
  await (await audience.openTabs('three'))() // so that the machines are asked for its files while only the canary runs it
  await askMachines()
  await shop.sh(`starling cancel ${bad}`)
  await runsEverywhere(good)
  await finishCanaryTabs()
  await finishTabs()
  await askMachines()

  audience.begin('rollback')
  finishTabs = await audience.openTabs('two')
  await shop.sh('starling rollback')
  await runsEverywhere(await newest())
  await (await audience.openTabs('one'))()
  await finishTabs()
  await askMachines()
}

for (const framework of ['vite', 'next', 'django'].filter((name) => name.match(process.env.ONLY))) {
  await test(`${framework} loses no resource`, async (t) => {
    await using cleanup = new AsyncDisposableStack()
    const world = await startWorld(['--regions=1', '--servers=1', '--machines=3'])
    cleanup.defer(world.stop)
    const shop = new Shop(world, framework)
    await shop.commit('one')
    await shop.create()
    await shop.sh('starling deploy')

    const traefik = await startTraefik(world)
    cleanup.defer(traefik.stop)
    const browser = await launch(`--host-resolver-rules=MAP ${host} 127.0.0.1`, '--no-proxy-server')
    cleanup.defer(() => browser.close())
    const page = await browser.newPage({ ignoreHTTPSErrors: true })
    for (const origin of traefik.origins) await until('Traefik routes to the app', async () => (await page.goto(origin)).ok())
    await page.close()

    const audience = new Audience(browser, traefik.origins)
    const stopVisiting = audience.keepVisiting()
    try {
      await play(shop, audience)
    } finally {
      await stopVisiting()
      for (const { name, visitors, tabs, resources, direct, failures } of audience.steps) {
        t.diagnostic(`${name}: ${visitors} new visitors and ${tabs} tabs loaded ${resources} resources, ${direct} requests went to machines, ${failures.length} failures`)
        for (const [failure, all] of Map.groupBy(failures, String)) t.diagnostic(`  ${all.length} × ${failure}`)
      }
    }
    assert.deepEqual((await shop.deployments()).map((d) => d.phase), ['succeeded', 'succeeded', 'cancelled', 'succeeded'])
    assert.equal(audience.steps.flatMap((step) => step.failures).length, 0, 'failures')
  })
}
