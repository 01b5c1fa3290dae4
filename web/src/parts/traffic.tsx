import type { VNode } from 'preact'
import type { AppTraffic, Deployment, TrafficSummary } from '../api/types'
import { count, day, percent } from '../format'
import { Link } from '../route'
import { now } from '../store'
import '../style/metrics.css'
import { useRead } from '../use'
import { statusEveryMS, type AppStatus, type AppStatusList } from './condition'
import { Panel } from './panel'

const latency = (ms: number | undefined): string => (ms ? `${ms.toFixed(ms < 100 ? 1 : 0)} ms` : '–')

function Row({ r, region }: { r: TrafficSummary; region: string }): VNode {
  return (
    <tr data-release={r.deployment}>
      <td>{region && <b>{region} </b>}<Link to={`/deployments/${r.deployment}`} class="mono">{r.deployment}</Link></td>
      <td class="dim">{r.replaced ? 'before the switch' : 'last minute'}</td>
      <td class="num">{r.replaced ? '–' : count(r.machines)}</td>
      <td class="num">{count(r.requests)}</td>
      <td class="num">{r.requests > 0 ? <>{percent(r.errors, r.requests).toFixed(2)} %{r.errors > 0 && <span class="dim"> ({count(r.errors)})</span>}</> : '–'}</td>
      <td class="num">{latency(r.median_ms)}</td>
      <td class="num">{latency(r.p99_ms)}</td>
    </tr>
  )
}

function Table({ of }: { of: { name: string; traffic?: AppTraffic }[] }): VNode {
  return (
    <div class="scroll" tabIndex={0}>
      <table class="plain">
        <thead><tr>{['Release', 'Period', 'Machines', 'Requests', 'Errors', 'Median', 'p99'].map((h) => <th key={h} scope="col">{h}</th>)}</tr></thead>
        {of.map(({ name, traffic }) => traffic && (
          <tbody key={name}>
            {traffic.releases.map((r) => <Row key={r.deployment} r={r} region={name} />)}
            {traffic.no_data > 0 && <tr><td colSpan={2}><b>{name}</b> <span class="warn">no data</span></td><td class="num" colSpan={5}>{count(traffic.no_data)}</td></tr>}
          </tbody>
        ))}
      </table>
    </div>
  )
}

/** The requests of an app's releases, newest first. */
export function Traffic({ a }: { a: AppStatus }): VNode | null {
  if (!a.traffic) return null
  const until = a.release?.watched_until
  return (
    <Panel title="Traffic" class="metrics traffic">
      <Table of={[{ name: '', traffic: a.traffic }]} />
      {a.traffic.releases.map((r) => r.closed_route && <p key={r.deployment} class="metric warn">A route that worked before <span class="mono">{r.deployment}</span> now refuses all its visitors ({count(r.closed_route)} or more in the last minute).</p>)}
      {a.traffic.unheard && <p class="metric warn">No data from unreachable regions: {a.traffic.unheard.join(', ')}.</p>}
      {until && Date.parse(until) > now.value && <p class="metric"><span class="mono">{a.release?.id}</span> is watched until {day(until)}, and is rolled back if it fails.</p>}
      {a.regions.length > 1 && <details><summary class="metric">By region</summary><Table of={a.regions} /></details>}
    </Panel>
  )
}

/** The app's traffic, while it concerns a deployment. */
export function DeploymentTraffic({ d }: { d: Deployment }): VNode | null {
  const a = useRead<AppStatusList>(`/v1/status/apps?app=${d.app}`, statusEveryMS, d.phase).value?.apps[0]
  return a && (d.phase === 'rolling_out' || a.release?.id === d.id || a.traffic?.releases.some((r) => r.deployment === d.id)) ? <Traffic a={a} /> : null
}

export function AutomaticRollback({ id, reason }: { id: string; reason: string | undefined }): VNode {
  return <p class="unheard" role="status"><b>Automatic rollback</b> <Link to={`/deployments/${id}`} class="mono">{id}</Link>{reason && `: ${reason}`}</p>
}

/** The rollback that has ended a deployment's watch period. */
export function RevertedBy({ id }: { id: string }): VNode {
  return <AutomaticRollback id={id} reason={useRead<Deployment>(`/v1/deployments/${id}`, 0).value?.rollback?.reason} />
}
