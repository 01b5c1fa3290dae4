// Container images on the page, in a real Chromium against real processes and a minimal registry.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { findings } from './axe.mjs'
import { launch, open, shoot, stayedHome } from './browser.mjs'
import { api, startWorld, until } from './world.mjs'

/** Serves images that run sleep as shop:TAG, and returns their manifests' digests. */
async function startRegistry(t, tags) {
  const paths = new Map()
  const add = (kind, mediaType, body, tag) => {
    const digest = `sha256:${createHash('sha256').update(body).digest('hex')}`
    for (const name of [digest, tag]) paths.set(`/v2/shop/${kind}/${name}`, { mediaType, body, digest })
    return { mediaType, digest, size: Buffer.byteLength(body) }
  }
  const files = ['/bin/sleep', ...execFileSync('ldd', ['/bin/sleep'], { encoding: 'utf8' }).match(/\/\S+/g)]
  const layer = add('blobs', 'application/vnd.oci.image.layer.v1.tar', execFileSync('tar', ['-chC/', ...files.map((f) => f.slice(1))], { maxBuffer: 1 << 26 }))
  const digests = tags.map((tag) => {
    const config = add('blobs', 'application/vnd.oci.image.config.v1+json', JSON.stringify({
      os: 'linux', architecture: process.arch === 'x64' ? 'amd64' : process.arch,
      config: { Cmd: ['/bin/sleep', '1000'], Env: [`TAG=${tag}`] }, rootfs: { type: 'layers', diff_ids: [layer.digest] },
    }))
    return add('manifests', 'application/vnd.oci.image.manifest.v1+json', JSON.stringify({ schemaVersion: 2, config, layers: [layer] }), tag).digest
  })
  const server = createServer((req, res) => {
    const found = paths.get(req.url)
    if (!found) return res.writeHead(404).end()
    res.writeHead(200, { 'Content-Type': found.mediaType, 'Content-Length': Buffer.byteLength(found.body), 'Docker-Content-Digest': found.digest }).end(found.body)
  }).listen(0, '127.0.0.1')
  t.after(() => { server.close().closeAllConnections() })
  await once(server, 'listening')
  return { repository: `127.0.0.1:${server.address().port}/shop`, digests }
}

const skip = (process.getuid() !== 0 || spawnSync('runc', ['--version']).status !== 0) && 'needs root and runc'

void test('the page deploys an image by tag or digest, and names it', { timeout: 300_000, skip }, async (t) => {
  const world = await startWorld(['--regions', '1', '--servers', '1', '--machines', '1'])
  t.after(world.stop)
  const browser = await launch()
  t.after(() => browser.close())
  const { repository, digests } = await startRegistry(t, ['1.4', '1.5'])
  const addr = world.servers[0].http
  await api(addr, 'PUT', '/v1/apps/shop', { name: 'shop', source: { image: repository }, deploy: {} })

  const { page, seen } = await open(browser, { viewport: { width: 1200, height: 640 } })
  const dialog = page.getByRole('dialog')
  const submit = async (typed) => {
    await dialog.getByLabel('Tag or digest').fill(typed)
    await dialog.getByRole('button', { name: 'Deploy' }).click()
  }
  const ask = async () => {
    await page.goto(`${addr}/ui/apps/shop`)
    await page.getByRole('button', { name: 'Deploy image…' }).click()
  }
  const succeeds = async (title) => {
    await page.getByRole('heading', { name: title }).waitFor()
    const id = page.url().split('/').pop()
    return until(`${id} succeeds`, async () => (await api(addr, 'GET', `/v1/deployments/${id}`)).phase === 'succeeded')
  }

  await ask()
  assert.ok(await dialog.getByRole('button', { name: 'Deploy' }).isDisabled())
  await submit('registry.example/other:1.4')
  await dialog.getByText(`accepts images from ${repository}`).waitFor()
  await submit(' 1.4 ')
  await succeeds('shop:1.4')
  await ask()
  await submit(digests[1])
  await succeeds(`shop@${digests[1].slice(0, 19)}`)

  await ask()
  await page.locator('tr:not(.present)', { hasText: 'shop:1.4' }).getByText('Roll back…').waitFor()
  await shoot(page, 'deploy-image')
  assert.deepEqual(await findings(page), [])

  await page.keyboard.press('Escape')
  await page.getByRole('button', { name: 'Roll back to release 1' }).click()
  await dialog.locator('.plan').filter({ hasText: /Replacesshop@sha256.*Restoresshop:1\.4/ }).waitFor()

  await ask()
  await submit('1.6') // which the registry lacks
  await page.locator('.deployment[data-phase=failed] .ending').filter({ hasText: '1.6' }).waitFor()
  await page.goto(`${addr}/ui/apps/shop`)
  await page.getByRole('button', { name: 'Roll out settings…' }).click()
  await dialog.getByRole('button', { name: 'Roll out' }).click()
  await succeeds(`shop@${digests[1].slice(0, 19)}`)
  stayedHome(seen, addr)
})
