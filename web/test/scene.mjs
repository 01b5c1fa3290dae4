// Small apps and pages for tests that share one cluster.
import { rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { launch, open, shoot, stayedHome } from './browser.mjs'
import { api, Repo, startWorld, until } from './world.mjs'

/** shows waits until check throws nothing. It takes the picture also if that never happens. */
export async function shows(page, picture, check) {
  try {
    await until(picture, async () => { await check(); return true })
  } finally {
    await shoot(page, picture)
  }
}

/** textOf returns at once what the matching elements say, or '' if there are none. */
export const textOf = async (locator) => (await locator.allInnerTexts()).join('\n')

/** startScene starts a cluster and a browser. */
export async function startScene(args) {
  const world = await startWorld(args)
  const browser = await launch().catch(async (err) => { await world.stop(); throw err })
  const addr = world.servers[0].http
  const call = (method, url, body) => api(addr, method, `/v1${url}`, body)
  const reaches = ({ id }, phase) => until(`${id} is ${phase}`, async () => {
    const d = await call('GET', `/deployments/${id}`)
    return d.phase === phase && d
  })
  return {
    world, call, reaches,
    stop: async () => { await browser.close(); await world.stop() },
    deploy: async (what, phase = 'succeeded') => reaches(await call('POST', '/deployments', what), phase),

    /** repo returns a repository that builds at once. A release fails its check with the text of the file sick('APP-MACHINE'). */
    repo(name) {
      const repo = new Repo(path.join(world.dir, name))
      rmSync(path.join(repo.dir, 'data.bin'))
      writeFileSync(path.join(repo.dir, 'build.sh'), '#!/bin/sh\nmkdir out && cp run.sh check.sh VERSION out/\n')
      writeFileSync(path.join(repo.dir, 'check.sh'), `#!/bin/sh\n! cat "${repo.sick('$STARLING_APP-$STARLING_NODE')}" 2>/dev/null\n`)
      return repo
    },

    /** apply creates or changes an app that runs in one wave on the first machine, unless deploy says otherwise. */
    apply(repo, name, { strategy, ...deploy } = {}, rest = {}) {
      const app = repo.app(name, { waves: ['100%'], ...strategy })
      const health = { ...app.deploy.health, interval: '1s', healthy_after: '1ms', deadline: '1m' }
      return until(`${name} is applied`, () => call('PUT', `/apps/${name}`, { ...app, deploy: { ...app.deploy, targets: 'name == r1-machine-1', health, ...deploy }, ...rest }))
    },

    /** visit opens a page until the end of the test. */
    async visit(t, url, server = addr) {
      const { context, page, seen } = await open(browser, { viewport: { width: 1280, height: 1200 } })
      t.after(async () => { await context.close(); stayedHome(seen, server) })
      await page.goto(`${server}/ui${url}`)
      return page
    },
  }
}
