// The company's identity: one server, and a real OpenID provider on loopback.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { launch, live, open, problems, shoot } from './browser.mjs'
import { api, freePort, starling, startAgent, startProvider, until } from './world.mjs'

let agent, browser, provider, addr

const config = (http, quic, gossip, issuer) => `name = "s1"
region = "r1"
data_dir = "data"
bind = "127.0.0.1"
ports {
  http = ${http}
  quic = ${quic}
  gossip = ${gossip}
}
http { tls = false }
gossip { key = "${randomBytes(32).toString('base64')}" }
tls {
  ca = "ca.pem"
  cert = "node.pem"
  key = "node-key.pem"
}
server {
  enabled = true
  bootstrap_expect = 1
  sign_in {
    issuer = "${issuer}"
    client_id = "starling"
  }
}
`

before(async () => {
  const dir = mkdtempSync(path.join(tmpdir(), 'starling-signin-'))
  const started = await startProvider(dir)
  provider = started.provider
  execFileSync(starling, ['tls', 'ca', 'create', '--cluster', 'signin'], { cwd: dir })
  execFileSync(starling, ['tls', 'cert', 'create', '--name', 's1', '--region', 'r1', '--role', 'server', '--host', '127.0.0.1'], { cwd: dir })
  const http = await freePort()
  addr = `http://127.0.0.1:${http}`
  agent = await startAgent(dir, config(http, await freePort(), await freePort(), started.issuer), addr)
  const { secret } = await api(addr, 'POST', '/v1/acl/bootstrap')
  await until('rules', () => api(addr, 'PUT', '/v1/acl/rules', { rules: [{ name: 'ada', people: ['ada@example.com'], role: 'deployer' }] }, { Authorization: `Bearer ${secret}` }))
  browser = await launch()
}, { timeout: 600_000 })

after(async () => {
  provider?.stdin.end()
  await browser?.close()
  await agent?.stop()
})

test('a person signs in, stays, and is signed out', { timeout: 240_000 }, async () => {
  const { page, seen } = await open(browser)
  const button = page.getByRole('button', { name: 'Sign in with' })
  const says = (text) => page.getByRole('alert').filter({ hasText: text }).waitFor()
  const secret = () => page.evaluate(() => JSON.parse(sessionStorage.getItem('starling.session')).secret)
  const signIn = async (user) => {
    await button.click()
    await page.getByLabel('User').fill(user)
    await page.keyboard.press('Enter')
  }
  const later = async () => { // a renewal is due, and the page reads something
    await page.evaluate(() => { const now = Date.now; Date.now = () => now() + 11 * 60_000 })
    await page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name: 'Cluster' }).click()
  }

  await page.goto(`${addr}/ui/signed-in?code=anothers&state=anothers`)
  await says('not started in this tab')
  await signIn('eve') // no rule names her
  await says('eve@example.com')

  await page.goto(`${addr}/ui/cluster`)
  await button.waitFor()
  assert.deepEqual(await problems(page), [])
  await shoot(page, 'sign-in')
  await signIn('ada')
  await live(page)
  assert.equal(page.url(), `${addr}/ui/cluster`, 'back where it began, without the code')
  assert.match(await page.locator('.who').innerText(), /ada@example.com\s+deployer/i)
  assert.deepEqual(await page.evaluate(() => [localStorage.length, document.cookie]), [0, ''])

  await page.goto(`${addr}/ui/`)
  await live(page)
  const first = await secret()
  await later()
  await until('a renewal', async () => await secret() !== first)
  await page.getByRole('button', { name: 'Sign out' }).click()
  await until('the end at the server', async () => (await fetch(`${addr}/v1/apps`, { headers: { Authorization: `Bearer ${first}` } })).status === 401)

  provider.stdin.write('ada\n')
  await page.goto(`${addr}/ui/`)
  await signIn('ada')
  await live(page)
  await later()
  await says('invalid_grant')
  assert.deepEqual(seen.errors, [])
})
