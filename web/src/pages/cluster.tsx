import { useEffect, useState } from 'preact/hooks'
import type { Problem } from '../api/http'
import type { Cache, Cell, Deployment, Node, RaftHealth } from '../api/types'
import { bytes, clock, count, percent, span } from '../format'
import { may } from '../parts/actions'
import { Links } from '../parts/links'
import { Empty, Panel, Pending } from '../parts/panel'
import { RegionStrip } from '../parts/strip'
import { Warnings } from '../parts/warnings'
import { Link } from '../route'
import { active, loaded, loadProblem, now, regions } from '../store'
import { useRead } from '../use'

const everyMS = 2000
const diskEveryMS = 300_000 // the leader contacts every listed machine for it
const maxMachines = 200 // listed here; all of them: starling node list

function Alive({ alive, word }: { alive: boolean; word?: string }) {
  return <span class={alive ? 'good' : 'bad'}>{alive ? '●' : '✕'} {word ?? (alive ? 'alive' : 'down')}</span>
}

function Version({ of }: { of?: Node }) {
  return of?.version ? <span class="dim small below" title="Starling version">{of.version}</span> : null
}

function Servers({ leader }: { leader: string | undefined }) {
  const { value: nodes, problem } = useRead<Node[]>('/v1/nodes?role=server', everyMS)
  const able = may('operator')
  const health = useRead<RaftHealth>('/v1/operator/autopilot/health', able ? everyMS : 0, able)
  if (!nodes) return <Panel title="Servers and Raft"><Pending problem={problem} /></Panel>
  const servers = nodes.filter((n) => n.roles.includes('server'))
  const h = health.value
  const most = Math.max(0, ...(h?.servers ?? []).map((s) => s.last_index))
  return (
    <Panel title="Servers and Raft" aside={h ? <span class={h.failure_tolerance > 0 ? 'good' : 'warn'}>{h.failure_tolerance > 0 ? `tolerates ${h.failure_tolerance} failure${h.failure_tolerance === 1 ? '' : 's'}` : 'no fault tolerance'}</span> : !able ? <span class="dim">Raft state requires the operator role</span> : undefined}>
      <div class="scroll" tabIndex={0}>
        <table class="plain">
          <thead><tr><th scope="col">Server</th><th scope="col">Role</th><th scope="col">State</th>{h && <><th scope="col">Log</th><th scope="col">Term</th><th scope="col">Last contact</th></>}</tr></thead>
          <tbody>
            {servers.map((n) => {
              const s = h?.servers.find((x) => x.name === n.name)
              const lags = s ? most - s.last_index : 0
              return (
                <tr key={n.name} data-server={n.name}>
                  <td><span class="mono strong">{n.name}</span> <Version of={n} /></td>
                  <td>{leader === undefined ? '–' : n.name === leader ? <span class="leader">◆ leader</span> : s && !s.voter ? 'non-voter' : 'follower'}</td>
                  <td><Alive alive={n.alive} />{s && !s.healthy && n.alive && <span class="warn"> unhealthy</span>}</td>
                  {h && <><td class="num">{s ? count(s.last_index) : '–'}{lags > 0 && <span class="dim"> −{count(lags)}</span>}</td><td class="num">{s?.last_term ?? '–'}</td><td class="num dim">{!s || s.last_contact_ms < 0 ? '–' : n.name === leader ? 'self' : `${span(s.last_contact_ms)} ago`}</td></>}
                </tr>
              )
            })}
          </tbody>
        </table>
      </div>
    </Panel>
  )
}

function Caches() {
  const nodes = useRead<Node[]>('/v1/nodes?role=cache', everyMS * 2)
  const { value, problem: readProblem } = useRead<Cache[]>('/v1/caches', everyMS)
  return (
    <Panel title="Caches">
      {!value ? <Pending problem={readProblem} /> : value.length === 0 ? <Empty>This region has no cache: nothing can be built or deployed here.</Empty> : (
        <div class="scroll" tabIndex={0}><table class="plain">
          <thead><tr><th scope="col">Cache</th><th scope="col">Disk</th><th scope="col">Artifacts</th><th scope="col">Sent</th></tr></thead>
          <tbody>
            {value.map((c) => {
              const share = percent(c.used_bytes, c.max_bytes)
              const node = nodes.value?.find((n) => n.name === c.name)
              const problem = node?.fault ? node.problem : c.problem
              return (
                <tr key={c.name} data-cache={c.name}>
                  <td><span class="mono strong">{c.name}</span> {!c.alive ? <Alive alive={false} /> : c.zone ? <span class="dim">zone {c.zone}</span> : null}<Version of={node} />{problem && <div class="bad small">{problem}</div>}</td>
                  <td class="disk">{c.heard ? <><span class="meter" role="img" aria-label={`${share.toFixed(0)} % full`}><i class={share > 90 ? 'meter-bad' : share > 75 ? 'meter-warn' : ''} style={{ width: `${Math.max(share, 0.5)}%` }} /></span><span class="num">{bytes(c.used_bytes)}{c.max_bytes > 0 && <span class="dim"> of {bytes(c.max_bytes)}</span>}</span></> : <span class="dim">no report yet</span>}</td>
                  <td class="num">{count(c.artifacts)}{c.pulling > 0 && <span class="dim">, {c.pulling} incoming</span>}</td>
                  <td class="num">{bytes(c.out_bytes)}</td>
                </tr>
              )
            })}
          </tbody>
        </table></div>
      )}
    </Panel>
  )
}

function Workers() {
  const { value: nodes, problem } = useRead<Node[]>('/v1/nodes?role=worker', everyMS)
  if (!nodes || !loaded.value) return <Panel title="Workers"><Pending problem={problem ?? loadProblem.value} /></Panel>
  const workers = nodes.filter((n) => n.roles.includes('worker'))
  const building = active.value.filter((d) => d.phase === 'building' && d.worker)
  const of = (n: Node): Deployment[] => building.filter((d) => d.worker!.startsWith(n.name + '/'))
  const queued = active.value.filter((d) => d.phase === 'queued').length
  return (
    <Panel title="Workers" aside={<span class="dim num">{queued} queued</span>}>
      {workers.length === 0 ? <Empty>This region has no worker: builds stay queued until one joins. Artifacts can still be deployed.</Empty> : (
        <table class="plain">
          <thead><tr><th scope="col">Worker</th><th scope="col">Builds</th></tr></thead>
          <tbody>
            {workers.map((n) => (
              <tr key={n.name} data-worker={n.name}>
                <td><span class="mono strong">{n.name}</span> {!n.alive && <Alive alive={false} />}<Version of={n} /></td>
                <td>{n.fault && <div class="bad small">{n.problem}</div>}{of(n).length === 0 ? !isFaulty(n) && <span class="dim">idle</span> : of(n).map((d) => <div key={d.id}><Link to={`/deployments/${d.id}`}>{d.app}</Link> <span class="num dim">for {clock(now.value - Date.parse(d.phase_at))}{d.attempt > 1 ? `, attempt ${d.attempt}` : ''}</span></div>)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </Panel>
  )
}

function Cells({ value, problem }: { value: Cell[] | null; problem: Problem | null }) {
  return (
    <Panel title="Cells" aside={value?.every((c) => c.silent_ms >= 0) ? <span class="num dim">{count(value.reduce((n, c) => n + c.alive, 0))} of {count(value.reduce((n, c) => n + c.machines, 0))} machines alive</span> : undefined}>
      {!value ? <Pending problem={problem} /> : value.length === 0 ? <Empty>No machine has enrolled yet: <code>starling node token create</code></Empty> : (
        <div class="scroll" tabIndex={0}><table class="plain">
          <thead><tr><th scope="col">Cell</th><th scope="col">Zone</th><th scope="col">Alive</th><th scope="col">Reporters</th><th scope="col">Last report</th></tr></thead>
          <tbody>{value.map((c) => <tr key={c.name}><td class="mono strong">{c.name}</td><td>{c.zone || '–'}</td><td class="num"><span class={c.alive < c.machines ? 'warn' : ''}>{c.silent_ms < 0 ? '?' : count(c.alive)}</span><span class="dim"> / {count(c.machines)}</span></td><td class="mono dim">{(c.speakers ?? []).join(', ') || '–'}</td><td class="num dim">{c.silent_ms < 0 ? 'not yet' : `${span(c.silent_ms)} ago`}</td></tr>)}</tbody>
        </table></div>
      )}
    </Panel>
  )
}

function Machine({ n, freeBytes }: { n: Node; freeBytes: number | undefined }) {
  return (
    <tr data-machine={n.name}>
      <td class="mono strong">{n.name}</td>
      <td>{n.fault ? <Alive alive={false} word="broken" /> : n.not_known_yet ? <span class="dim">not known yet</span> : <Alive alive={n.alive} word={n.alive ? 'alive' : 'absent'} />} {n.standing && n.standing !== 'active' && <span class="pill warn">{n.standing}</span>}{n.problem && <div class="bad small">{n.problem}</div>}</td>
      <td><div class="tags">{Object.entries(n.tags ?? {}).map(([k, v]) => <span key={k} class="pill mono">{k}={v}</span>)}</div></td>
      <td>{n.version || '–'}</td>
      <td class="num">{n.alive && freeBytes !== undefined ? bytes(freeBytes) : '–'}</td>
      <td class="dim">{[n.zone && `zone ${n.zone}`, n.rack && `rack ${n.rack}`, n.cell && `cell ${n.cell}`].filter(Boolean).join(', ')}</td>
    </tr>
  )
}

const isFaulty = (n: Node): boolean => !n.alive && !n.not_known_yet || Boolean(n.fault)
const faultyFirst = (nodes: Node[]): Node[] => [...nodes.filter(isFaulty), ...nodes.filter((n) => !isFaulty(n))]

function Machines({ cells, region }: { cells: Cell[]; region?: string }) {
  const [cell, setCell] = useState('')
  const path = `/v1/nodes?role=machine&limit=${maxMachines}${cell && `&cell=${cell}`}`
  const { value, problem } = useRead<Node[]>(path, everyMS * 2)
  const disks = useRead<Node[]>(`${path}&disk=true`, diskEveryMS, value?.filter((n) => n.alive).length).value
  const free = new Map(disks?.map((n) => [n.name, n.disk_free_bytes]))
  const filter = (cells.length > 1 || cell) && (
    <select aria-label="Cell" value={cell} onChange={(e) => setCell(e.currentTarget.value)}>
      <option value="">all cells</option>
      {cells.map((c) => <option key={c.name}>{c.name}</option>)}
    </select>
  )
  return (
    <Panel title="Machines" aside={<>{region && <span class="dim">region {region} only</span>} {filter}</>}>
      {!value ? <Pending problem={problem} /> : value.length === 0 ? <Empty>This {cell ? 'cell' : 'region'} has no machines.</Empty> : (
        <div class="scroll" tabIndex={0}><table class="plain">
          <thead><tr>{['Machine', 'State', 'Tags', 'Version', 'Free disk', 'Location'].map((h) => <th key={h} scope="col">{h}</th>)}</tr></thead>
          <tbody>{faultyFirst(value).map((n) => <Machine key={n.name} n={n} freeBytes={free.get(n.name)} />)}</tbody>
        </table></div>
      )}
      {value?.length === maxMachines && <Empty>First {maxMachines}; full list: <code>starling node list</code></Empty>}
    </Panel>
  )
}

export function ClusterPage() {
  useEffect(() => { document.title = 'Cluster – Starling' }, [])
  const here = regions.value.find((r) => r.local)
  const cells = useRead<Cell[]>('/v1/cells', everyMS)
  return (
    <div class="page cluster">
      <h1>Cluster{here && <span class="dim h1-aside"> as seen from {here.name}</span>}</h1>
      <Warnings />
      <h2 class="hidden">Regions</h2>
      <RegionStrip regions={regions.value} active={active.value} />
      <div class="half">
        <Servers leader={here && (here.leader ?? '')} />
        <Workers />
        <Caches />
        <Cells {...cells} />
      </div>
      <Links links={regions.value.flatMap((r) => r.links ?? [])} />
      <Machines cells={cells.value ?? []} region={here?.name} />
    </div>
  )
}
