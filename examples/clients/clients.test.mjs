// The commands of README.md generate clients, which deploy an app on a real `starling dev`: make test-clients.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { copyFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { api, Repo, root, startWorld, until } from '../../web/test/world.mjs'

function commandsOf(section) {
  const text = readFileSync(path.join(root, 'examples', 'clients', 'README.md'), 'utf8').split(`\n## ${section}\n`)[1].split('\n#')[0]
  return text.split('\n').filter((line) => line.startsWith('    ')).join('\n')
}

test('generated clients', { concurrency: true }, async (t) => {
  const world = await startWorld(['--regions=1', '--servers=1', '--machines=1'])
  t.after(world.stop)
  const addr = world.servers[0].http
  const repo = new Repo(path.join(world.dir, 'repo'))
  writeFileSync(path.join(repo.dir, 'serve'), '#!/bin/sh\necho serving\nexec sleep 1000\n')
  repo.git('add', '.')
  repo.git('commit', '--quiet', '--message=Serve')

  const cwd = path.join(world.dir, 'clients')
  mkdirSync(cwd)
  for (const file of ['.npmrc', 'package.json', 'package-lock.json', 'tsconfig.json', 'deploy.ts', 'deploy.py']) {
    copyFileSync(path.join(root, 'examples', 'clients', file), path.join(cwd, file))
  }
  symlinkSync('/usr/bin/python3', path.join(cwd, 'python3')) // the one that has the system's packages
  const env = { ...process.env, PATH: `${cwd}:${process.env.PATH}`, STARLING_ADDR: addr, REPOSITORY: repo.dir, JAVA_OPTS: '-XX:TieredStopAtLevel=1 -Dlog.level=warn' }
  const sh = (commands) => promisify(execFile)('sh', ['-ec', commands], { cwd, env, timeout: 600_000, maxBuffer: 16 << 20 })
  await sh('npm ci')

  await Promise.all(Object.entries({ TypeScript: 'shop', Python: 'blog' }).map(([language, app]) => t.test(`${language} deploys an app`, async () => {
    const { stdout } = await sh(commandsOf(language))
    const [deployment] = await api(addr, 'GET', `/v1/deployments?app=${app}`)
    assert.equal(deployment.phase, 'succeeded')
    assert.ok(stdout.includes(`${deployment.id} succeeded`), stdout)
    if (language === 'TypeScript') assert.match(stdout, /mode of .serve./) // from the stream of the build's log
    await until('the app runs', async () => (await (await fetch(`${addr}/v1/apps/${app}/logs`)).text()).includes('serving'))
  })))
})
