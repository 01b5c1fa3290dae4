// Real programs crash on a real machine. Each screen must begin with the error, and mark what it leaves out.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { chownSync, cpSync, globSync, mkdirSync, mkdtempSync, renameSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import { promisify, stripVTControlCharacters } from 'node:util'
import { findings } from './axe.mjs'
import { launch, open, shoot } from './browser.mjs'
import { api, end, freePort, Repo, starling, startWorld, until } from './world.mjs'

const run = promisify(execFile)
const nobody = 65_534

const crashes = {
  node: { command: [process.execPath, 'pg.cjs'], error: /error: password authentication failed for user "shop"/, also: /code: '28P01'/ },
  python: { command: ['/usr/bin/python3', 'chained.py'], error: /KeyError: 'currency'/, also: /RuntimeError: the settings are incomplete/ },
  java: { command: ['/usr/bin/java', '-cp', '.', 'Chained'], error: /Caused by: java\.sql\.SQLException: the ledger is locked/, also: /cannot start the shop/ },
  ruby: { command: ['/usr/bin/ruby', 'chained.rb'], error: /chained\.rb:2:in \S+ key not found: :currency \(KeyError\)/, also: /the settings are incomplete/ },
  go: { command: ['./goroutines'], error: /panic: assignment to entry in nil map/, also: /main\.go:15/ },
}

let world, browser, repo, addr, database, sha

/** Starts PostgreSQL, which refuses to run as root. */
async function startDatabase() {
  const dir = mkdtempSync(path.join(tmpdir(), 'starling-web-')), port = await freePort()
  const bin = globSync('/usr/lib/postgresql/*/bin').at(-1), options = { cwd: dir, ...(process.getuid() === 0 && { uid: nobody, gid: nobody }) }
  if (options.uid) chownSync(dir, nobody, nobody)
  writeFileSync(path.join(dir, 'password'), 'right\n')
  await run(`${bin}/initdb`, ['--no-sync', '-D', 'data', '-U', 'shop', '--pwfile=password', '--auth=scram-sha-256'], options)
  const child = spawn(`${bin}/postgres`, ['-D', 'data', '-h', '127.0.0.1', '-p', port, '-k', ''], { ...options, stdio: 'ignore' })
  database = { port, stop: () => end(child, dir) }
  await until('the database accepts connections', () => run(`${bin}/pg_isready`, ['-h', '127.0.0.1', '-p', port]))
}

async function commitPrograms() {
  repo = new Repo(path.join(world.dir, 'repo'))
  const cwd = path.join(repo.dir, 'programs')
  mkdirSync(cwd)
  cpSync(path.join(import.meta.dirname, 'crashes'), cwd, { recursive: true })
  renameSync(path.join(cwd, 'goroutines.go.txt'), path.join(cwd, 'main.go'))
  await Promise.all([
    run('npm', ['install', '--prefix=.', '--prefer-offline', '--no-audit', '--ignore-scripts', 'pg@8.23.1'], { cwd }),
    run('javac', ['Chained.java'], { cwd }),
    run('go', ['build', '-o', 'goroutines', 'main.go'], { cwd }),
  ])
  sha = repo.commit('crashes')
}

before(async () => {
  world = await startWorld(['--regions', '1', '--servers', '1', '--machines', '1'])
  addr = world.servers[0].http
  browser = await launch()
  await Promise.all([startDatabase(), commitPrograms()])
}, { timeout: 240_000 })

after(async () => {
  await browser?.close()
  await database?.stop()
  await world?.stop()
})

/** Returns what a command prints, whatever its exit status. */
async function screen(words, terminal) {
  const command = `stty cols 200 rows 50 2>/dev/null; "$STARLING" ${words} 2>&1`
  const options = { cwd: world.dir, env: { ...process.env, HOME: world.dir, STARLING: starling, STARLING_ADDR: addr, SHELL: '/bin/sh', TERM: 'xterm', CI: '' } }
  const { stdout } = await (terminal ? run('script', ['-qec', command, '/dev/null'], options) : run('sh', ['-c', command], options)).catch((err) => err)
  return stripVTControlCharacters(stdout).replaceAll('\r', '')
}

describe('crashes', { concurrency: true }, () => {
  for (const [name, { command, error, also }] of Object.entries(crashes)) {
    test(`the error of ${name} comes first`, { timeout: 240_000 }, async () => {
      const app = repo.app(name, { waves: ['100%'] })
      app.build = { command: ['true'], output: 'programs' }
      Object.assign(app.deploy, { run: command, env: { DATABASE_PORT: `${database.port}` }, health: { exec: ['false'], deadline: '3m' } })
      await until('the app is applied', () => api(addr, 'PUT', `/v1/apps/${name}`, app))

      const screens = []
      let id
      for (const terminal of [false, true]) {
        const deploy = await screen(`deploy ${name} --sha ${sha}`, terminal)
        id = /\bd-[\w-]+/.exec(deploy)?.[0]
        assert.ok(id, deploy)
        const [status, why, ofApp] = await Promise.all([`status ${id}`, `why ${id}`, `status ${name}`].map((words) => screen(words, terminal)))
        screens.push({ terminal, ofDeployment: [deploy, status, why], ofApp })
      }

      const { context, page } = await open(browser)
      await page.goto(`${addr}/ui/deployments/${id}`)
      const output = await page.locator('.first-failure pre').innerText()
      await shoot(page, `crash-${name}`)
      assert.match(output, new RegExp(`^${error.source}\n`))
      assert.match(output, also)
      assert.match(output, /^\[…\]$/m)
      assert.doesNotMatch(output, /undefined|likely cause/)
      if (name === 'node') assert.deepEqual(await findings(page), [])
      await context.close()

      for (const { terminal, ofDeployment, ofApp } of screens) {
        const lead = new RegExp(`${terminal ? String.raw`failed[^\n]*\n\n +` : String.raw`its last output:\n`}${error.source}\n`)
        for (const text of ofDeployment) {
          assert.match(text, lead)
          assert.match(text, /^ *\[…\]/m)
          assert.doesNotMatch(text, /undefined/)
          if (terminal) assert.match(text, also)
        }
        assert.match(ofApp, error)
      }
      const { ending, machines } = await api(addr, 'GET', `/v1/deployments/${id}`)
      assert.ok(ending.sampled && machines.samples[0].parts.error_first, 'the fields have reached the record')
    })
  }
})
