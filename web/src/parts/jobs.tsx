import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { useAllowed } from '../allowed'
import { post } from '../api/http'
import { ago, day, span, who } from '../format'
import { now } from '../store'
import { useRead } from '../use'
import { Confirm } from './dialog'
import { Empty, Panel, Pending } from './panel'

interface Run { id: string; due: string; state: string; actor?: string; machine?: string; reason?: string; started_at?: string; ended_at?: string }
interface Job { name: string; schedule: string; time_zone?: string; run: string[]; next?: string; running?: Run; last?: Run }

const everyMS = 3000
const maxRuns = 20
const tones: Record<string, string> = { succeeded: 'good', running: '' }

const State = ({ run }: { run: Run }): VNode => <span class={`pill ${tones[run.state] ?? 'bad'}`}>{run.state}</span>

function Printed({ path, run }: { path: string; run: Run }): VNode {
  const { value, problem } = useRead<{ text: string; partial?: boolean }>(`${path}/${run.id}/output`, run.state === 'running' ? everyMS : 0, run.state)
  if (!value) return <Pending problem={problem} />
  return value.text ? <pre class="job-output" tabIndex={0} aria-label={`Output of run ${run.id}`}>{value.partial && '…\n'}{value.text}</pre> : <Empty>It has printed nothing.</Empty>
}

function Runs({ path, changes }: { path: string; changes: number }): VNode {
  const { value, problem } = useRead<Run[]>(path, everyMS, changes)
  const [id, show] = useState('')
  if (!value) return <Pending problem={problem} />
  const shown = value.find((r) => r.id === id) ?? value.find((r) => r.state !== 'missed')
  if (value.length === 0) return <Empty>It has not run yet.</Empty>
  return (
    <>
      {shown && <Printed key={shown.id} path={path} run={shown} />}
      <table class="plain cards job-runs">
        <thead><tr><th scope="col">Due</th><th scope="col">Result</th><th scope="col">Machine</th><th scope="col">Took</th><th scope="col"><span class="hidden">Output</span></th></tr></thead>
        <tbody>
          {value.slice(0, maxRuns).map((r) => (
            <tr key={r.id} class={r === shown ? 'present' : ''}>
              <td class="num">{day(r.due)}{r.actor && <div class="dim">by {who(r.actor)}</div>}</td>
              <td class="what"><State run={r} /> {r.reason}</td>
              <td>{r.machine}</td>
              <td class="num">{r.started_at && r.ended_at && r.state !== 'lost' && span(Date.parse(r.ended_at) - Date.parse(r.started_at))}</td>
              <td>{r.state !== 'missed' && r !== shown && <button type="button" class="button quiet" aria-label={`Show the output of run ${r.id}`} onClick={() => show(r.id)}>Output</button>}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </>
  )
}

/** An app's scheduled jobs, with the runs and output of one. */
export function Jobs({ app }: { app: string }): VNode | null {
  const [changes, setChanges] = useState(0)
  const [opened, open] = useState('')
  const [asked, ask] = useState<Job | null>(null)
  const { value, problem } = useRead<Job[]>(`/v1/apps/${app}/jobs`, everyMS, changes)
  const mayStart = useAllowed('app', app)?.includes('start-job')
  const runsOf = (job: string): string => `/v1/apps/${app}/jobs/${job}/runs`
  if (value?.length === 0) return null
  return (
    <Panel title="Scheduled jobs">
      {!value ? <Pending problem={problem} /> : (
        <table class="plain cards jobs">
          <thead><tr><th scope="col">Job</th><th scope="col">Last run</th><th scope="col">Next</th><th scope="col"><span class="hidden">Actions</span></th></tr></thead>
          <tbody>
            {value.map((j) => (
              <tr key={j.name} data-job={j.name}>
                <td><b>{j.name}</b><div class="mono dim">{j.schedule} {j.time_zone ?? 'UTC'}</div></td>
                <td class="what">
                  {j.last && <div><State run={j.last} /> <span class="dim" title={day(j.last.due)}>{ago(j.last.due, now.value)}</span> {j.last.reason}</div>}
                  {j.running && <div><State run={j.running} /> <span class="dim">on {j.running.machine}</span></div>}
                </td>
                <td class="num dim">{j.next ? day(j.next) : 'paused'}</td>
                <td>
                  <button type="button" class="button quiet" aria-label={`Runs of ${j.name}`} aria-expanded={opened === j.name} onClick={() => open(opened === j.name ? '' : j.name)}>Runs</button>
                  {mayStart && j.next && !j.running && <button type="button" class="button quiet" aria-label={`Run ${j.name} now`} onClick={() => ask(j)}>Run now…</button>}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {opened && <Runs key={opened} path={runsOf(opened)} changes={changes} />}
      {asked && (
        <Confirm title={`Run ${asked.name} now?`} confirm="Run" close={() => ask(null)}
          act={async () => { await post<Run>(runsOf(asked.name)); open(asked.name); setChanges((n) => n + 1) }}>
          <p><code>{asked.run.join(' ')}</code> runs once, on one healthy machine.</p>
        </Confirm>
      )}
    </Panel>
  )
}
