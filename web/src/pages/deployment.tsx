import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { get, Problem } from '../api/http'
import { outage } from '../api/outage'
import { terminal, type CellProgress, type CurvePoint, type Deployment, type Moment, type Why } from '../api/types'
import { useCommit } from '../commits'
import { ago, count, day, digest, release, span, who, words } from '../format'
import { Actions } from '../parts/actions'
import { Ailing } from '../parts/ailing'
import { Approvals, Emergency } from '../parts/approvals'
import { Phases } from '../parts/budget'
import { BuildResult } from '../parts/builds'
import { branchOf, CommitOf, Hash, Kind, News, titleOf } from '../parts/commit'
import { statusEveryMS } from '../parts/condition'
import { Curve } from '../parts/curve'
import { Feed } from '../parts/feed'
import { HeatStrip } from '../parts/heat'
import { Log } from '../parts/log'
import { Others } from '../parts/machines'
import { Matrix } from '../parts/matrix'
import { Metrics } from '../parts/metrics'
import { Missing } from '../parts/missing'
import { Panel } from '../parts/panel'
import { byReason, Reasons, Similar } from '../parts/reasons'
import { FailureOutput, Reverting } from '../parts/reverting'
import { Addresses, URLs } from '../parts/serving'
import { Sources } from '../parts/sources'
import { outcomeOf, StandingBadge } from '../parts/standing'
import { AutomaticRollback, DeploymentTraffic, RevertedBy } from '../parts/traffic'
import { nextOf, Verdict } from '../parts/verdict'
import { Waves } from '../parts/waves'
import { Link } from '../route'
import { ailments, deployments, feed, list, now, put, touched } from '../store'
import { useRead } from '../use'

const liveMS = 1000 // between two looks at what the stream of events does not tell
const afterEndMS = 1500
const maxCommits = 10
const slowMS = 5000 // a machine that fetched sooner held nobody up
const maxReasons = 4 // of why it waits

function useDeployment(id: string): { d: Deployment | undefined; problem: Problem | null } {
  const [problem, set] = useState<Problem | null>(null)
  const d = deployments.value.get(id)
  const changes = touched.value.deployment === id ? touched.value.n : 0
  const under = d ? !terminal(d.phase) : true
  useEffect(() => {
    const stop = new AbortController()
    const read = async (): Promise<void> => {
      for (; !stop.signal.aborted; await new Promise((r) => setTimeout(r, liveMS))) {
        try {
          put([await get<Deployment>(`/v1/deployments/${id}`, stop.signal)])
          set(null)
          if (!under) return
        } catch (err) {
          if (stop.signal.aborted) return
          if (err instanceof Problem) set(err)
          if (err instanceof Problem && err.status === 404) return
        }
      }
    }
    void read()
    return () => stop.abort()
  }, [id, under, changes, outage.value])
  return { d, problem }
}

const moments: Record<string, string> = {
  build_began: 'build started', first_chunk_uploaded: 'first chunk uploaded', manifest_known: 'manifest ready', first_byte: 'first byte from another region', placed: 'replicated to caches',
  first_fetch: 'first fetch started', first_staged: 'first machine staged', all_staged: 'all machines staged', gate_open: 'enough regions have the artifact', rollout_began: 'rollout started', ended: 'ended',
}

function Timeline({ list, home }: { list: Moment[]; home: string }) {
  return (
    <ol class="timeline" tabIndex={0}>
      {list.map((m, i) => (
        <li key={i} class={m.region === home ? 'at-home' : ''}>
          <span class="num">{span(m.at_ms)}</span><i aria-hidden="true" /><span>{moments[m.event] ?? words(m.event)} <span class="dim">{m.region}</span></span>
        </li>
      ))}
    </ol>
  )
}

/** A sentence in which commands stand between backquotes. */
function Sentence({ text }: { text: string }) {
  return <>{text.split('`').map((part, i) => (i % 2 === 1 ? <code key={i}>{part}</code> : part))}</>
}

/** Waits says why the deployment is not further yet, and what can change that. */
function Waits({ why, d }: { why: Why | null; d: Deployment }) {
  const answer = [...(why?.answer ?? []), ...(why?.node_notes ?? [])]
  const lines = answer.length > 0 ? answer : why?.waits_for ?? [] // servers of the version before have no sentences
  if (terminal(d.phase) || lines.length === 0) return null
  return (
    <div class="waits" role="status">
      {answer.length === 0 && <b>Waiting for</b>}
      <ul>{lines.slice(0, maxReasons).map((w, i) => <li key={i}><Sentence text={w} /></li>)}{lines.length > maxReasons && <li class="dim">and {lines.length - maxReasons} more: <code>starling why {d.id}</code></li>}</ul>
    </div>
  )
}

function Facts({ d }: { d: Deployment }) {
  return (
    <dl class="pairs">
      {d.generation.sequence > 0 && <div><dt>Release</dt><dd class="num">{release(d.generation)}</dd></div>}
      {d.artifact && <div><dt>Artifact</dt><dd class="mono">{digest(d.artifact)}</dd></div>}
      <div><dt>Submitted</dt><dd class="num">{day(d.created_at)}</dd></div>
      <Approvals d={d} />
      <div><dt>Home</dt><dd>{d.home}</dd></div>
      {d.worker && <div><dt>Worker</dt><dd class="mono">{d.worker}{d.attempt > 1 ? `, attempt ${d.attempt}` : ''}</dd></div>}
      {d.superseded_by && <div><dt>Superseded by</dt><dd><Link to={`/deployments/${d.superseded_by}`} class="mono">{d.superseded_by}</Link></dd></div>}
      {d.hold && <div><dt>Held</dt><dd>{d.hold.by ? `by ${who(d.hold.by)}` : 'yes'}</dd></div>}
      {d.ignore_freeze && <div><dt>Freezes</dt><dd>overridden by {who(d.ignore_freeze.by)}</dd></div>}
      {d.cache_hit && <div><dt>Build</dt><dd>reused</dd></div>}
      {d.rollback_of && <div><dt>Rolls back to</dt><dd><Link to={`/deployments/${d.rollback_of}`} class="mono">{d.rollback_of}</Link></dd></div>}
    </dl>
  )
}

function Heading({ d }: { d: Deployment }): VNode {
  const c = useCommit(d)
  return (
    <div>
      <p class="crumbs"><Link to="/apps">Apps</Link> / <Link to={`/apps/${d.app}`}>{d.app}</Link> / <span class="mono">{d.id}</span></p>
      <h1><Kind d={d} /><span class="dim">{d.app}:</span> <bdi>{titleOf(d, c)}</bdi></h1>
      <p class="byline">
        {c && <><Hash of={d.sha} git={d.spec.source.git} /> by <bdi>{c.author}</bdi> · </>}
        {branchOf(d) && <>from <bdi class="mono">{branchOf(d)}</bdi> · </>}
        {d.promotion && <><Link to={`/deployments/${d.promotion.deployment}`} class="proven-in">proven in {d.promotion.environment}</Link> · </>}
        submitted by <bdi>{who(d.actor)}</bdi> {ago(d.created_at, now.value)}
      </p>
    </div>
  )
}

function Ending({ d, decision }: { d: Deployment; decision?: string | undefined }): VNode {
  const [reason, ...output] = (decision ?? (d.ending?.sampled ? d.ending.decision : d.reason)).split('\n')
  const back = list.value.find((o) => o.app === d.app && o.artifact === d.reverted_to && o.phase === 'succeeded' && o.created_at < d.created_at)
  return (
    <div class="ending" role="status">
      <b>{reason || `Deployment ${d.phase}.`}</b>
      {output.length > 0 && <code>{output.join('\n')}</code>}
      {d.reverted_to && d.timings.rollout_ms > 0 && <span class="went-back">{d.rollback_of ? 'Machines stay on or revert to' : 'Machines were told to revert to'} {back ? <CommitOf d={back} link /> : <code>{digest(d.reverted_to)}</code>}</span>}
    </div>
  )
}

/** Why it has failed, and which machines have: those with the same reason together. */
function Failing({ d, standing }: { d: Deployment; standing: Why['standing'] }): VNode | null {
  const all = d.machines.samples ?? []
  if (d.phase !== 'failed' && all.length === 0) return null
  const first = standing?.failure ? all[0] : undefined // which the standing describes
  const alike = first ? byReason(all)[0]! : []
  const samples = all.filter((s) => !alike.includes(s))
  const more = d.machines.failed - all.length
  return (
    <Panel title={terminal(d.phase) ? 'What failed' : 'What is failing'} class="failing">
      {first && (
        <div class="first-failure">
          {standing?.output && <pre tabIndex={0}>{standing.output}</pre>}
          <p>{standing?.failure}</p>
          <Similar of={alike.slice(1)} />
        </div>
      )}
      {d.phase === 'failed' && <Ending d={d} decision={standing?.failure ? standing.reason : undefined} />}
      {first && <p class="first-failure"><span>Correct the cause and deploy again. For more output, run <code>starling logs {d.app} --node {first.node}</code>.</span></p>}
      {samples.length + more > 0 && (
        <ul class="samples">
          {samples.length > 0 && <li><Reasons of={samples} /></li>}
          {more > 0 && <li class="dim">and {count(more)} more</li>}
        </ul>
      )}
    </Panel>
  )
}

function Slowest({ d }: { d: Deployment }): VNode | null {
  const slow = (d.machines.slowest ?? []).filter((s) => s.fetch_ms >= slowMS)
  if (slow.length === 0) return null
  return (
    <Panel title="Slowest to fetch">
      <table class="plain"><thead><tr><th scope="col">Machine</th><th scope="col">Duration</th><th scope="col">Bottleneck</th></tr></thead>
        <tbody>{slow.map((s) => <tr key={s.region + s.node}><td class="mono">{s.region}/{s.node}</td><td class="num">{span(s.fetch_ms)}</td><td>{words(s.bound)}</td></tr>)}</tbody>
      </table>
    </Panel>
  )
}

function Swarm({ d }: { d: Deployment }) {
  const under = !terminal(d.phase)
  const [settled, settle] = useState(!under)
  useEffect(() => { // one more look after the end
    if (under) { settle(false); return }
    const timer = setTimeout(() => settle(true), afterEndMS)
    return () => clearTimeout(timer)
  }, [under])
  const every = settled ? 0 : liveMS
  const cells = useRead<CellProgress[]>(`/v1/deployments/${d.id}/cells?stale`, d.artifact ? every : 0, d.artifact)
  const curve = useRead<CurvePoint[]>(`/v1/deployments/${d.id}/curve`, d.artifact ? every : 0, d.artifact)
  const [kept, keep] = useState<CellProgress[]>([])
  useEffect(() => { if (cells.value && cells.value.length > 0) keep(cells.value) }, [cells.value])
  const points = curve.value ?? []
  if (kept.length === 0 && points.length < 2) return null
  return (
    <Panel title="Artifact distribution">
      {kept.length > 0 && <HeatStrip cells={kept} />}
      {points.length > 1 && <Curve points={points} target={d.machines.target} />}
    </Panel>
  )
}

export function DeploymentPage({ id }: { id: string }) {
  const { d, problem } = useDeployment(id)
  const under = d ? !terminal(d.phase) : true
  const [reverting, setReverting] = useState(false)
  const [logWanted, wantLog] = useState(false)
  const why = useRead<Why>(`/v1/deployments/${id}/why`, reverting ? statusEveryMS : under ? liveMS : 0, [d?.phase, d?.reverted_by].join())
  useEffect(() => setReverting(Boolean(why.value?.reverting)), [why.value])
  useEffect(() => { document.title = d ? `${d.app}: ${words(outcomeOf(d))} – Starling` : 'Starling' }, [d?.app, d?.phase, d?.reverted_by])
  if (!d) return <Missing name={id} problem={problem} />
  const ailing = ailments.value.filter((a) => a.deployment === id)
  const spreads = d.generation.sequence > 0
  const failed = d.phase === 'failed'
  const failure = <>{why.value?.output && <FailureOutput o={why.value.output} />}<Failing d={d} standing={why.value?.standing} /></>
  const leads = failed || Boolean(why.value?.output)
  const logMatters = logWanted || !leads || !(d.machines.samples?.length || why.value?.output?.text) || Boolean(d.hooks?.some((h) => h.state === 'failed'))
  return (
    <div class="page deployment" data-deployment={d.id} data-phase={d.phase}>
      <header class="title">
        <Heading d={d} />
        <div class="title-right" aria-live="polite"><StandingBadge d={d} large /></div>
        <Actions d={d} refused={why.value ? why.value.refused ?? [] : why.problem ? [] : undefined} />
      </header>
      {leads && failure}
      <section class="panel padded" aria-label="Progress">
        {d.build_only ? <BuildResult d={d} /> : (
          <>
            <Verdict d={d} why={why.value} ailing={ailing} />
            {(d.phase === 'rolling_out' || d.phase === 'succeeded') && <>{d.spec.hosts_at && <URLs app={d.app} />}<Addresses d={d} /></>}
            <Phases d={d} now={now.value} />
          </>
        )}
        {d.phase === 'cancelled' && <Ending d={d} />}
        <Emergency d={d} />
        <Others c={d.machines} />
      </section>
      {why.value?.reverting && <Reverting r={why.value.reverting} />}
      {d.reverted_by && <RevertedBy id={d.reverted_by} />}
      {d.rollback?.reason && <AutomaticRollback id={d.id} reason={d.rollback.reason} />}
      <Ailing of={ailing} />
      {!leads && failure}
      <div class="two">
        <div class="stack">
          {under && <Panel title="Next steps" class="next"><Waits why={why.value} d={d} />{!d.build_only && <><p class="then">Then {nextOf(d)}.</p><Waves d={d} now={now.value} /></>}</Panel>}
          {(d.attempt > 0 || Boolean(d.hooks?.length)) && <Panel title="Log" aside={!logMatters && <button type="button" onClick={() => wantLog(true)}>Show build and hooks</button>}>{logMatters && <Log id={id} growing={under} />}</Panel>}
          {!under && d.timings.rollout_ms > 0 && <Panel title="Waves"><Waves d={d} now={now.value} /></Panel>}
          {why.value?.traffic && <DeploymentTraffic d={d} />}
          <Metrics d={d} />
          {spreads && <Panel title="Regions and stages"><Matrix d={d} why={why.value && (why.value.regions ?? [])} /></Panel>}
          {spreads && <Swarm d={d} />}
        </div>
        <div class="stack">
          {(d.commits?.commits?.length ?? 0) > 1 || d.commits?.removed ? <Panel title="Commits"><News log={d.commits} most={maxCommits} /></Panel> : null}
          <Panel title="Details"><Facts d={d} /></Panel>
          {d.bytes.local + d.bytes.peer + d.bytes.cache_out > 0 && <Panel title="Bytes by source"><Sources b={d.bytes} /></Panel>}
          <Slowest d={d} />
          {spreads && <Panel title="Timeline"><Timeline list={d.timeline ?? []} home={d.home} /></Panel>}
          {feed.value.some((i) => 'change' in i && i.change.deployment === id) && <Panel title="Events"><Feed only={(i) => !('change' in i) || i.change.deployment === id} /></Panel>}
        </div>
      </div>
    </div>
  )
}
