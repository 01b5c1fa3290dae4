// deploy.js APP REPOSITORY applies an app, deploys its branch main, shows the log, and waits for the end.
// README.md says how to generate ./typescript.
import { randomUUID } from 'node:crypto'
import { applyApp, getBuildLog, getDeployment, submit } from './typescript'
import { client } from './typescript/client.gen'

async function main(app: string, git: string): Promise<void> {
  client.setConfig({ baseUrl: process.env.STARLING_ADDR, auth: process.env.STARLING_TOKEN })

  await applyApp({
    path: { app },
    body: { source: { git }, build: { command: ['chmod', '-v', '+x', 'serve'], output: 'serve' }, deploy: { run: ['./serve'] } },
    throwOnError: true,
  })
  const { data: { id } } = await submit({ body: { app, ref: 'main' }, headers: { 'Idempotency-Key': randomUUID() }, throwOnError: true })

  const log = await getBuildLog({ path: { id }, query: { follow: true }, headers: { Accept: 'text/event-stream' } })
  for await (const piece of log.stream) {
    if ('text' in piece) process.stdout.write(piece.text ?? '')
  }

  let now = await getDeployment({ path: { id }, throwOnError: true })
  while (!now.data.ended_at) {
    const index = Number(now.response.headers.get('X-Starling-Index'))
    now = await getDeployment({ path: { id }, query: { index }, throwOnError: true })
  }
  for (const moment of now.data.timeline) console.log(moment.event)
  console.log(id, now.data.phase, now.data.reason)
  process.exitCode = now.data.phase === 'succeeded' ? 0 : 1
}

main(process.argv[2], process.argv[3]).catch((problem: unknown) => {
  console.error(problem)
  process.exit(1)
})
