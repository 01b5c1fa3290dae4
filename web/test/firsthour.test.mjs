// What a new user looks for: the app's address, the build log, their own settings, their machines, and how long it will take.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { statfsSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { findings } from './axe.mjs'
import { clippedOnPhone, launch, open, shoot } from './browser.mjs'
import { api, Repo, starling, startWorld, until } from './world.mjs'

let world, browser, repo, addr, page, first

const apply = (name, settings = '') => execFileSync(starling, ['app', 'apply', '--addr', addr, '-'], { input: `app "${name}" {
  source { git = "${repo.dir}" }
  build { command = ["./build.sh"] }
  deploy {
    run = ["./run.sh"]
    health { http = "http://127.0.0.1:$PORT/" }
    ${settings}
  }
}` })
const submit = (app, subject) => api(addr, 'POST', '/v1/deployments', { app, sha: repo.commit(subject) })
const reaches = (d, phase) => until(phase, async () => (await api(addr, 'GET', `/v1/deployments/${d.id}`)).phase === phase, 180_000)
const panel = (name) => page.getByRole('region', { name, exact: true })

async function follow(link) {
  const [tab] = await Promise.all([page.context().waitForEvent('page'), link.click()])
  await tab.getByText('Welcome to the shop').waitFor()
  await tab.close()
}

before(async () => {
  world = await startWorld(['--regions', '1', '--servers', '1', '--machines', '4'])
  browser = await launch()
  page = (await open(browser)).page
  addr = world.servers[0].http
  repo = new Repo(path.join(world.dir, 'shop'))
  const server = "require('http').createServer((_, res) => res.end('Welcome to the shop')).listen(process.env.PORT, '127.0.0.1')"
  writeFileSync(path.join(repo.dir, 'run.sh'), `#!/bin/sh\nexec "${process.execPath}" -e "${server}"\n`)
  apply('shop')
  first = await submit('shop', 'Keep carts for a week')
  await reaches(first, 'succeeded')
})

after(async () => {
  await browser?.close()
  await world?.stop()
})

void test('a deployment and its app link to the running release, and the log comes first', async () => {
  await page.goto(`${addr}/ui/deployments/${first.id}`)
  const more = page.getByRole('link', { name: 'and 1 more' })
  await more.waitFor()
  await follow(page.locator('.addresses a').first())
  await page.getByRole('log').filter({ hasText: 'built Keep' }).waitFor()
  assert.equal(await page.locator('.two h2').first().textContent(), 'Log')
  await shoot(page, 'deployment-address')
  assert.deepEqual(await findings(page), [])
  await more.click()
  await follow(panel('Endpoints').getByRole('link').last())
  await shoot(page, 'app-endpoints')
  assert.equal(await clippedOnPhone(panel('Endpoints').getByRole('cell', { name: 'healthy' }).first()), 0)
})

void test('only the settings of the app file are shown at first', async () => {
  const shown = async () => {
    await page.goto(`${addr}/ui/apps/blog`)
    await panel('Spec').waitFor()
    return panel('Spec').locator('dt:visible').allTextContents()
  }
  apply('blog')
  const written = ['home', 'source.git', 'build.command', 'deploy.run', 'deploy.health.http']
  assert.deepEqual(await shown(), written)
  apply('blog', 'strategy { auto_revert = false }')
  assert.deepEqual(await shown(), [...written, 'deploy.strategy.auto_revert'])
  await page.getByText('Default settings').click()
  await page.getByText('build.timeout').waitFor()
})

void test('machines show tags, version and free disk', async () => {
  const nodes = await api(addr, 'GET', '/v1/nodes?role=machine')
  assert.ok(nodes.every((n) => !('disk_free_bytes' in n)), 'machines are asked only on request')
  await until('all agree with the file system', async () => {
    const { bavail, bsize } = statfsSync(world.dir)
    return (await api(addr, 'GET', '/v1/nodes?role=machine&disk=true')).every((n) => Math.abs(n.disk_free_bytes / (bavail * bsize) - 1) < 0.01)
  })
  await page.route('**/v1/cells', async (route) => {
    const cells = await api(addr, 'GET', '/v1/cells')
    await route.fulfill({ json: [...cells, { ...cells[0], name: 'empty' }] })
  })
  const row = page.locator(`[data-machine="${nodes[0].name}"]`)
  await until('the free disk space is shown', async () => {
    await page.goto(`${addr}/ui/cluster`)
    await row.getByText(/^[\d.]+ [MGT]B$/).waitFor({ timeout: 15_000 })
    return true
  })
  await row.getByText('role=web').waitFor()
  assert.ok(execFileSync(starling, ['version'], { encoding: 'utf8' }).includes(await row.getByRole('cell').nth(3).innerText()))
  assert.deepEqual(await findings(page), [])
  await panel('Machines').getByRole('combobox').selectOption('empty')
  await page.getByText('This cell has no machines').waitFor()
})

void test('a replaced deployment loses its address', async () => {
  await page.goto(`${addr}/ui/deployments/${first.id}`)
  await page.locator('.addresses').waitFor()
  await reaches(await submit('shop', 'Keep carts for a month'), 'succeeded')
  await page.locator('.addresses').waitFor({ state: 'detached' })
})

void test('files written beside the code are named on the page and before a deployment', async () => {
  const [{ name }] = await api(addr, 'GET', '/v1/nodes?role=machine')
  execFileSync(starling, ['run', 'shop', '--addr', addr, '--node', name, '--', 'touch', 'orders.db'])
  await page.goto(`${addr}/ui/apps/shop`)
  await page.getByRole('note').getByText('orders.db').waitFor()
  assert.deepEqual(await findings(page), [])
  await page.getByRole('button', { name: 'Deploy…' }).click()
  await page.getByRole('dialog').getByText('orders.db').waitFor()
})

void test('links follow listen_address, also of a process', async () => {
  const [{ name }] = await api(addr, 'GET', '/v1/nodes?role=machine')
  const block = (label, setting = '') => `process "${label}" {
    run = ["./run.sh"]
    health { http = "http://127.0.0.1:$PORT/" }
    ${setting}
  }`
  execFileSync(starling, ['app', 'apply', '--addr', addr, '-'], { input: `app "local" {
    source { git = "${repo.dir}" }
    build { command = ["./build.sh"] }
    deploy {
      targets = "name == ${name}"
      switch = "proxy"
      listen_address = "127.0.0.5"
      ${block('admin', 'listen_address = "127.0.0.6"')}
      ${block('web')}
    }
  }` })
  const d = await submit('local', 'Listen locally')
  await reaches(d, 'succeeded')
  for (const url of [`deployments/${d.id}`, 'apps/local']) {
    await page.goto(`${addr}/ui/${url}`)
    const links = page.getByRole('link', { name: /^127\./ })
    await links.nth(1).waitFor()
    assert.deepEqual((await links.allTextContents()).map((s) => s.split(':')[0]), ['127.0.0.6', '127.0.0.5'])
    for (const link of await links.all()) await follow(link)
  }
  const { stdout, stderr } = spawnSync(starling, ['app', 'endpoints', 'local', '--addr', addr], { encoding: 'utf8' })
  assert.doesNotMatch(stdout, /127\.0\.0\.[56]/)
  assert.match(stderr, /admin listens on 127\.0\.0\.6.*\n.*web listens on 127\.0\.0\.5/)
  const remote = (await api(addr, 'GET', '/v1/apps/local/endpoints')).map((e) => ({ ...e, address: '192.0.2.1' }))
  await page.route('**/local/endpoints', (route) => route.fulfill({ json: remote }))
  await page.getByText(`only from ${name}`).first().waitFor()
})

void test('an app links to its host names', async () => {
  apply('blog', 'hosts = ["blog.example", "www.blog.example"]')
  await page.goto(`${addr}/ui/apps/blog`)
  assert.equal(await page.getByRole('link', { name: 'https://blog.example' }).getAttribute('href'), 'https://blog.example/')
  assert.doesNotMatch(await panel('Spec').textContent(), /hosts_at/)
  await shoot(page, 'app-hosts')
  assert.deepEqual(await findings(page), [])
})

void test('an empty variable is shown', async () => {
  apply('blog', 'env = { A = "" }')
  await page.goto(`${addr}/ui/apps/blog`)
  assert.match(await panel('Spec').innerText(), /deploy\.env\.A\s+""/)
})

void test('a rewritten line of the log shows its last state', async () => {
  await page.route('**/logs?*', (route) => route.fulfill({ body: '' }))
  await page.route('**/logs?*&offset=0', (route) => route.fulfill({ body: '2030-01-02T03:04:05Z 10%\r50%\r100%\nDOS\r\n1/3\r2/3\r\x1b[K' }))
  await page.goto(`${addr}/ui/deployments/${first.id}`)
  assert.match(await page.getByRole('log').filter({ hasText: 'DOS' }).textContent(), /^2030-01-02T03:04:05Z 100%\nDOS\n2\/3$/)
  await page.unrouteAll({ behavior: 'wait' })
})

void test('the ticks of a short chart differ', async () => {
  const { page: chart, context } = await open(browser)
  await chart.addInitScript(() => {
    CanvasRenderingContext2D.prototype.clearRect = () => { window.ticks = [] }
    CanvasRenderingContext2D.prototype.fillText = (text) => { if (text.endsWith(' s')) window.ticks.push(text) }
  })
  await chart.route('**/curve', (route) => route.fulfill({ json: [349, 560].map((ms) => ({ at_ms: ms, progress: [4] })) }))
  await chart.goto(`${addr}/ui/deployments/${first.id}`)
  const ticks = await until('the chart is drawn', () => chart.evaluate(() => window.ticks?.length > 1 && window.ticks))
  await context.close()
  assert.deepEqual(ticks, [...new Set(ticks)])
})

void test('the cluster page fits long versions, and names the region of its machines', async () => {
  const { page: cluster, context } = await open(browser, { viewport: { width: 1280, height: 800 } })
  const version = '0.4.0-dev.1376.gbedbe521'
  for (const url of ['/v1/nodes?role=server', '/v1/nodes?role=cache']) {
    const json = (await api(addr, 'GET', url)).map((n) => ({ ...n, version }))
    await cluster.route(addr + url, (route) => route.fulfill({ json }))
  }
  await cluster.goto(`${addr}/ui/cluster`)
  await cluster.getByText(version).nth(1).waitFor()
  await cluster.getByText('Last contact').waitFor()
  assert.deepEqual(await cluster.locator('.half .scroll').evaluateAll((all) => all.map((el) => el.scrollWidth - el.clientWidth).filter(Boolean)), [])
  await cluster.getByText('region r1 only').waitFor()
  await context.close()
})

void test('estimates include waiting for a worker', async () => {
  writeFileSync(path.join(repo.dir, 'build.sh'), '#!/bin/sh\nsleep 600\n')
  const plan = () => api(addr, 'POST', '/v1/apps/shop/plan', { ref: 'main' })
  assert.notEqual((await plan()).stages[0].basis, 'queue')
  apply('docs')
  await reaches(await submit('docs', 'Occupy the only worker'), 'building')
  apply('wiki')
  const waiting = await submit('wiki', 'Wait for it')
  const { stages, total_ms: total } = await plan()
  assert.ok(stages[0].ms > stages[1].ms, 'one whole build and the rest of another are ahead')
  assert.equal(total, stages.reduce((sum, s) => sum + s.ms, 0))
  await page.goto(`${addr}/ui/apps/shop`)
  await page.getByRole('button', { name: 'Deploy…' }).click()
  await page.getByText(/including .* waiting for a worker/).waitFor()
  await page.goto(`${addr}/ui/deployments/${waiting.id}`)
  await panel('Progress').getByText(/about \d/).waitFor()
})
