import type { VNode } from 'preact'
import type { CommitLog, FieldChange, Strategy } from '../api/types'
import { bytes, count, span } from '../format'
import { CommitOf, News } from './commit'

/** What a submission would do, or a deployment is about to. */
export interface Plan {
  hash: string; change: boolean; previous: { sha?: string; artifact?: string; deployment?: string }
  regions: { name: string; machines: number; held: number; leaving?: number }[]; strategy: Strategy
  bytes: { artifact: number; new: number; cached: boolean; estimated: boolean }; total_ms: number
  stages?: { stage: string; ms: number; basis: string }[]
  changes: FieldChange[]; waits_for: { kind: string; text: string }[]; warnings?: string[]; commits?: CommitLog
}

const maxCommits = 5

function machinesOf(r: Plan['regions'][number]): string {
  if (r.machines < 0) return `${r.name} is unreachable`
  const notes = [r.held > 0 && `${count(r.held)} already have it`, r.leaving && `${count(r.leaving)} others would stop it`].filter(Boolean).join(', ')
  return `${count(r.machines)} in ${r.name}${notes && ` (${notes})`}`
}

export function PlanFacts({ plan, rebuild }: { plan: Plan; rebuild?: boolean }): VNode {
  const { previous, strategy, bytes: b, commits: log } = plan
  const waits = plan.waits_for.filter((w) => w.kind !== 'gate')
  const queue = plan.stages?.find((s) => s.basis === 'queue')
  const rebuilt = rebuild && b.cached // a plan assumes that an existing build is reused
  return (
    <div class="plan">
      {!plan.change && <p><b>This release is already running: nothing would change.</b></p>}
      {(plan.warnings ?? []).map((w) => <p key={w} class="problem">{w}</p>)}
      <dl class="pairs">
        <div><dt>Replaces</dt><dd>{previous.deployment ? <CommitOf d={{ ...previous, id: previous.deployment }} /> : 'nothing (first release)'}</dd></div>
        {log?.commits?.length || log?.removed ? <div><dt>Commits</dt><dd><News log={log} most={maxCommits} /></dd></div> : null}
        {log?.problem && <div><dt>Commits</dt><dd class="warn">Cannot tell which commits this adds or removes: {log.problem}</dd></div>}
        {previous.deployment && plan.changes.length > 0 && <div><dt>Settings</dt><dd><News changes={plan.changes} most={Infinity} /></dd></div>}
        <div><dt>Machines</dt><dd>{plan.regions.map(machinesOf).join(', ')}</dd></div>
        <div><dt>Waves</dt><dd>{(strategy.waves ?? ['100%']).join(' → ')}; on failure, machines {strategy.auto_revert ? 'revert' : 'are not reverted'}</dd></div>
        <div><dt>Artifact</dt><dd>{rebuilt ? 'will be rebuilt' : b.cached ? 'already built' : 'not built yet'}{b.artifact > 0 && `: ${b.estimated ? 'about ' : ''}${bytes(b.artifact)}, ${bytes(b.new)} new`}</dd></div>
        {plan.total_ms > 0 && <div><dt>Duration</dt><dd>about {span(plan.total_ms)}{rebuilt && ' plus the build'}{queue && `, including ${span(queue.ms)} waiting for a worker`}</dd></div>}
        {waits.length > 0 && <div><dt>Waits for</dt><dd>{waits.map((w) => <p key={w.text}>{w.text}</p>)}</dd></div>}
      </dl>
    </div>
  )
}
