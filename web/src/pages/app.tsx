import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { useAllowed } from '../allowed'
import { terminal, type Approval, type AppSpec, type Brought, type FieldChange, type Judged, type Release } from '../api/types'
import { ago, count, day, digest, percent, release, span, who } from '../format'
import { Ailing } from '../parts/ailing'
import { Build, Builds } from '../parts/builds'
import { Jobs } from '../parts/jobs'
import { Life } from '../parts/life'
import { PendingSettings } from '../parts/pending'
import { Rejection, ReleaseState } from '../parts/releasestate'
import { Reverting } from '../parts/reverting'
import { RollBack } from '../parts/rollback'
import { RollOut } from '../parts/rollout'
import { Secrets } from '../parts/secrets'
import { Serving, URLs } from '../parts/serving'
import { Spec } from '../parts/spec'
import { censusText, Divergence } from '../parts/census'
import { CommitOf, News } from '../parts/commit'
import { Condition, machinesText, statusEveryMS, Unheard, type AppStatus, type AppStatusList } from '../parts/condition'
import { Deploy } from '../parts/deploy'
import { DeployImage } from '../parts/deployimage'
import { Environments } from '../parts/environments'
import { Flight } from '../parts/flight'
import { Output } from '../parts/output'
import { Missing } from '../parts/missing'
import { Empty, Panel } from '../parts/panel'
import { StandingBadge, StandingNote, type Listed } from '../parts/standing'
import { AutomaticRollback, Traffic } from '../parts/traffic'
import { WrittenFiles } from '../parts/written'
import { Link } from '../route'
import { ailments, deployments, list, now, touched, warnings } from '../store'
import { useRead } from '../use'

const readinessMS = 5000
const maxFlights = 5

interface Goal { generation: { epoch: number; sequence: number }; artifact: string; deployment: string; stage: string; deploy: { targets?: string; job?: object } }

const stoppedTargets = 'name == -stopped-' // of a goal of an app that is stopped

/** How many machines still hold a release, and what going back to it would take; newer servers tell. */
interface Readiness { current?: boolean; held?: number; machines?: number; rollback_ms?: number; basis?: string; copies?: { state: string } }
type ReadyRelease = Release & { readiness?: Readiness }

function approvedBy({ approval, approved_by }: { approval?: Approval; approved_by?: string[] }): string {
  const last = approval?.by ?? ''
  return approval?.emergency ? `emergency by ${who(last)}` : `✓ ${(approved_by ?? [last]).map(who).join(', ')}`
}

const withoutCopy: Record<string, string> = { lost: 'files gone', rebuild: 'files gone; needs a build', unknown: 'no copy found' }

function Held({ r, offered }: { r: Readiness | undefined; offered: boolean }) {
  if (!r || r.machines === undefined || r.held === undefined) return <span class="dim">–</span>
  const missing = withoutCopy[r.copies?.state ?? '']
  if (missing) return <span class="dim">{missing}</span>
  const share = percent(r.held, r.machines)
  return (
    <span class="machines" title={`${count(r.held)} of ${count(r.machines)} machines have it${r.basis ? `; ${r.basis}` : ''}`}>
      <span class="machines-track" aria-hidden="true"><i class="bar-healthy" style={{ width: `${share}%` }} /></span>
      <span class="num">{share === 100 ? '100 %' : `${share.toFixed(1)} %`}{r.rollback_ms && offered ? <span class="dim"> rollback {span(r.rollback_ms)}</span> : null}</span>
    </span>
  )
}

/** A release that has failed is not offered. One that a person has rolled back is, since that may have been a mistake. */
const restorable = (r: ReadyRelease): boolean => r.readiness?.copies?.state !== 'lost' && (r.state !== 'rejected' || Boolean(r.rolled_back_by))

function Releases({ app, goal }: { app: string; goal: Goal | null }) {
  const [back, setBack] = useState<ReadyRelease | null>(null)
  const allowed = useAllowed('app', app)
  const n = touched.value.app === app ? touched.value.n : 0
  const { value } = useRead<ReadyRelease[]>(`/v1/apps/${app}/releases?readiness=true`, readinessMS, n)
  if (!value?.length) return null
  const present = value.find((r) => r.readiness?.current) ?? value.find((r) => r.artifact === goal?.artifact) // after a revert the goal is newer than the release that it went back to
  return (
    <Panel title="Releases">
      <table class="plain cards">
        <thead><tr><th scope="col">Release</th><th scope="col">Commit</th><th scope="col">On machines</th><th scope="col">Since</th><th scope="col"><span class="hidden">Roll back</span></th></tr></thead>
        <tbody>
          {value.map((r) => {
            const here = r === present
            const offered = !here && restorable(r)
            return (
              <tr key={`${r.generation.epoch}.${r.generation.sequence}`} class={here ? 'present' : ''}>
                <td class="num release-number" title={`artifact ${digest(r.artifact)}`}><Link to={`/deployments/${r.deployment}`}>{release(r.generation)}</Link>{here && <span class="pill good">current</span>}<div><ReleaseState state={r.state} /></div></td>
                <td class="what"><CommitOf d={{ ...r, id: r.deployment }} stacked /><StandingNote d={deployments.value.get(r.deployment)} /><Rejection of={r} /></td>
                <td class="held"><Held r={r.readiness} offered={offered} /></td>
                <td class="num dim" title={day(r.at)}>{ago(r.at, now.value)}</td>
                <td>{offered && allowed?.includes('rollback-app') && <button type="button" class="button quiet" aria-label={`Roll back to release ${release(r.generation)}`} onClick={() => setBack(r)}>Roll back…</button>}</td>
              </tr>
            )
          })}
        </tbody>
      </table>
      {back && (
        <RollBack app={app} to={back.generation.sequence} close={() => setBack(null)}>
          {back.readiness?.machines ? <p>{count(back.readiness.held ?? 0)} of {count(back.readiness.machines)} machines have it{back.readiness.rollback_ms ? `; the rollback would take about ${span(back.readiness.rollback_ms)}` : ''}.</p> : null}
        </RollBack>
      )}
    </Panel>
  )
}

/** What a deployment changed, and from where it was submitted; newer servers tell. */
interface Entry extends Brought, Judged, Listed {
  actor: string; created_at: string; ended_at?: string
  from?: { addr?: string; agent?: string }; approval?: Approval; approved_by?: string[]; changes?: FieldChange[]
}

const maxNews = 3 // commits and changes of one deployment that are shown
const maxHistory = 50

/** The end of a watch proves a release without any event, so `watchedUntil` renews the list too. */
function History({ app, watchedUntil }: { app: string; watchedUntil: string }) {
  const phases = list.value.filter((d) => d.app === app).map((d) => [d.id, d.phase, d.paused, d.reverted_by, d.standing?.hold]).join()
  const { value, problem } = useRead<Entry[]>(`/v1/apps/${app}/history?limit=${maxHistory + 1}`, 0, phases + watchedUntil)
  if (!value) return <Empty>{problem?.message ?? 'Loading…'}</Empty>
  if (value.length === 0) return <Empty>Not deployed yet: <code>starling deploy {app}</code></Empty>
  return (
    <table class="plain cards history">
      <thead><tr><th scope="col">Phase</th><th scope="col">Commit</th><th scope="col">Duration</th><th scope="col">By</th><th scope="col">When</th></tr></thead>
      <tbody>
        {value.slice(0, maxHistory).map((e) => (
          <tr key={e.id} data-state={e.state}>
            <td><StandingBadge d={e} /><div><ReleaseState state={e.state} /></div></td>
            <td class="what"><CommitOf d={e} link stacked /><StandingNote d={e} /><Rejection of={e} /><News log={{ ...e.commits, commits: e.commits?.commits?.filter((c) => !e.sha?.startsWith(c.sha)) ?? [] }} changes={e.changes} most={maxNews} /></td>
            <td class="num">{e.ended_at && span(Date.parse(e.ended_at) - Date.parse(e.created_at))}</td>
            <td class="dim actor" title={[e.from?.addr, e.from?.agent].filter(Boolean).join(', ')}>{who(e.actor)}{e.approval && <div class="small">{approvedBy(e)}</div>}</td>
            <td class="num dim" title={day(e.created_at)}>{ago(e.created_at, now.value)}</td>
          </tr>
        ))}
        {value.length > maxHistory && <tr><td colSpan={5} class="what dim">Older deployments: <code>starling history {app} --before {value[maxHistory - 1]?.id}</code></td></tr>}
      </tbody>
    </table>
  )
}

function Running({ a }: { a: AppStatus }): VNode | null {
  const arriving = a.next && a.next.id === a.census?.deployment ? a.next : undefined // machines switch to it
  const newest = arriving ?? a.release
  if (!newest) return null
  const label = arriving ? 'Rolling out' : a.condition === 'stopped' ? 'Last release' : a.condition === 'mixed' ? 'Last successful release' : a.census?.other ? 'Newest release' : 'Running'
  return (
    <section class="panel padded" aria-label="Current release">
      <dl class="running">
        <div><dt>{label}</dt><dd><CommitOf d={newest} link stacked />{arriving && a.release && <div class="replaced"><span class="sub">replaces</span> <CommitOf d={a.release} link /></div>}</dd></div>
        <div><dt>Since</dt><dd title={day(newest.phase_at)}>{ago(newest.phase_at, now.value)}{newest.actor && <div class="sub">by {who(newest.actor)}</div>}</dd></div>
        {a.regions.length > 0 && <div><dt>Machines</dt><dd><ul>{a.regions.map((r) => <li key={r.name} class={r.ailing ? 'bad' : ''}><b>{r.name}</b> <span class="num">{machinesText([r])}</span></li>)}</ul></dd></div>}
        {a.cordoned && <div><dt>Cordoned</dt><dd class="num">{count(a.cordoned)} healthy</dd></div>}
        {a.census && a.census.wanted < a.census.total && <div><dt>Reported</dt><dd><ul>{a.census.regions.map((r) => <li key={r.name}><b>{r.name}</b> <span class="num">{censusText(r)}</span></li>)}</ul></dd></div>}
      </dl>
    </section>
  )
}

export function AppPage({ name }: { name: string }) {
  const n = touched.value.app === name ? touched.value.n : 0
  const app = useRead<AppSpec>(`/v1/apps/${name}`, statusEveryMS, n) // only its home has an event for a change of it
  const goal = useRead<Goal>(`/v1/apps/${name}/goal`, 0, n)
  const status = useRead<AppStatusList>(`/v1/status/apps?app=${name}`, statusEveryMS, n).value
  useEffect(() => { document.title = `${name} – Starling` }, [name])
  if (!app.value) return <Missing name={name} problem={app.problem} />
  const flying = list.value.filter((d) => d.app === name && !terminal(d.phase)).reverse()
  const standing = status?.apps[0]
  return (
    <div class="page app-page" data-app={name}>
      <header class="title">
        <div>
          <p class="crumbs"><Link to="/apps">Apps</Link> /</p>
          <h1>{name}</h1>
        </div>
        {standing && <Condition a={standing} large />}
        <div class="actions">
          <Deploy app={app.value} running={standing?.release?.sha} />
          <DeployImage app={app.value} />
          {standing && (!app.value.build || app.value.environment?.promote_from) && <RollOut a={standing} label="Roll out settings…" />}
          <Build app={app.value} />
          {goal.value && <Life app={name} stopped={!goal.value.artifact || goal.value.deploy.targets === stoppedTargets} />}
        </div>
      </header>
      {app.value.hosts_at && <URLs app={name} />}
      <Unheard regions={status?.unheard ?? []} />
      {standing?.reverting && <Reverting r={standing.reverting} />}
      {standing?.gave_up && <p class="unheard" role="status"><b>Automatic rollbacks have stopped</b>: {standing.gave_up}</p>}
      {warnings.value.filter((w) => w.kind === 'process' && w.subject === name).map((w) => <p key={w.region + w.text} class="unheard" role="status"><b>{w.region}</b>: {w.text}</p>)}
      {standing && <Divergence a={standing} />}
      {[standing?.release, standing?.next, standing?.failed].map((b) => b?.rollback_reason && <AutomaticRollback key={b.id} id={b.id} reason={b.rollback_reason} />)}
      {standing && <Running a={standing} />}
      {standing?.release && !standing.next && <PendingSettings a={standing} revision={app.value.revision} />}
      {standing?.release && standing.regions.some((r) => r.healthy > 0 || Boolean(r.ailing)) && <WrittenFiles key={standing.release.id} app={name} />}
      <Ailing of={ailments.value.filter((a) => a.app === name)} />
      {app.value.environment && <Environments app={name} family={app.value.environment.family} changes={n} />}
      {flying.length > 0 && <Panel title="In progress"><ul class="flights">{flying.slice(0, maxFlights).map((d) => <Flight key={d.id} d={d} />)}{flying.length > maxFlights && <li class="dim">and {flying.length - maxFlights} more: <code>starling status --full --app {name}</code></li>}</ul></Panel>}
      <div class="two">
        <div class="stack">
          {standing && <Traffic a={standing} />}
          <Releases app={name} goal={goal.value} />
          {goal.value?.deploy.job && <Jobs app={name} />}
          <Builds app={name} changes={n} />
          {goal.value?.artifact && <Output app={name} />}
          <Panel title="History"><History app={name} watchedUntil={standing?.release?.watched_until ?? ''} /></Panel>
        </div>
        <div class="stack">
          <Serving app={name} />
          <Secrets app={name} revision={app.value.revision} status={standing} />
          <Panel title="Spec" aside={<span class="dim num">revision {app.value.revision}</span>}><Spec app={app.value} /></Panel>
        </div>
      </div>
    </div>
  )
}
