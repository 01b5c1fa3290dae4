import type { VNode } from 'preact'
import { terminal, type Deployment, type Phase } from '../api/types'
import { clock, span, words } from '../format'
import { PhaseIcon } from './phase'

interface Part { phase: Phase; ms: number; state: 'done' | 'now' | 'ended' | 'ahead' }

/** parts lists the phases that a deployment passes, with how long each took, or has taken until now. */
export function parts(d: Deployment, now: number): Part[] {
  const t = d.timings
  const all: [Phase, number, boolean][] = [
    ['queued', t.queued_ms, true], ['building', t.build_ms, d.attempt > 0 || !d.artifact], ['replicating', t.replicate_ms, true], ['staging', t.stage_ms, true],
    ['awaiting_approval', t.approval_ms ?? 0, d.spec.deploy.strategy.approval && d.phase !== 'rolling_out' && t.rollout_ms === 0], ['rolling_out', t.rollout_ms, true],
  ]
  const way = all.filter(([phase, ms, needed]) => needed || ms > 0 || phase === d.phase)
  const over = terminal(d.phase)
  const at = d.phase === 'succeeded' ? way.length : over ? Math.max(0, way.map(([, ms]) => ms > 0).lastIndexOf(true)) : way.findIndex(([phase]) => phase === d.phase)
  return way.map(([phase, ms], i) => ({
    phase, ms: phase === d.phase ? ms + Math.max(0, now - Date.parse(d.phase_at)) : ms,
    state: i < at ? 'done' : i > at ? 'ahead' : over ? 'ended' : 'now',
  }))
}

function budgetOf(d: Deployment, now: number): { scale: number; label: string; short: boolean } {
  const begin = Date.parse(d.created_at)
  const budget = Math.max(1, Date.parse(d.deadline) - begin)
  const used = (d.ended_at ? Date.parse(d.ended_at) : Math.max(now, Date.parse(d.phase_at))) - begin
  const left = budget - used
  const label = terminal(d.phase) ? `took ${span(used)}` : left >= 0 ? `deadline in ${clock(left)}` : `${clock(-left)} past the deadline`
  return { scale: Math.max(budget, used), label, short: !terminal(d.phase) && left < budget / 6 }
}

/** The 30 minutes that a deployment has, or whatever its app says, and what they went into. */
export function BudgetBar({ d, now }: { d: Deployment; now: number }): VNode {
  const all = parts(d, now).filter((p) => p.ms > 0)
  const { scale, label, short } = budgetOf(d, now)
  return (
    <div class="budget">
      <div class="budget-track" role="img" aria-label={`${label}: ${all.map((p) => `${words(p.phase)} ${span(p.ms)}`).join(', ')}`}>
        {all.map((p) => <span key={p.phase} class={`budget-part fill-${p.phase}${p.state === 'now' ? ' budget-now' : ''}`} style={{ width: `${(100 * p.ms) / scale}%` }} title={`${words(p.phase)} ${span(p.ms)}`} />)}
      </div>
      <span class={`budget-text${short ? ' warn' : ''}`}>{label}</span>
    </div>
  )
}

/** A deployment's way from the queue to its end. */
export function Phases({ d, now }: { d: Deployment; now: number }): VNode {
  const { label, short } = budgetOf(d, now)
  const toGo = d.ends_at && !terminal(d.phase) && !d.paused && d.phase !== 'awaiting_approval' ? Date.parse(d.ends_at) - now : 0
  return (
    <>
      <ol class="phases" aria-label="Phases">
        {parts(d, now).map((p) => {
          const like = p.state === 'done' ? 'succeeded' : p.state === 'ahead' ? p.phase : d.phase
          return (
            <li key={p.phase} class={p.state === 'ahead' ? 'dim' : `phase-${like}`} data-step={p.phase} aria-current={p.state === 'now' ? 'step' : undefined}>
              <span><PhaseIcon phase={like} />{p.phase === 'awaiting_approval' ? 'approval' : words(p.phase)}</span>
              {p.state === 'ahead' && p.ms === 0 ? (terminal(d.phase) ? 'not started' : 'pending') : <b class="num">{span(p.ms)}</b>}
            </li>
          )
        })}
      </ol>
      <ul class="budget-legend">
        {toGo > 0 && <li>about {span(toGo)} to go</li>}
        <li class={short ? 'warn' : ''}>{label}</li>
        {d.overhead && (
          <li class="budget-overhead" title={`Total time excluding the build command (${span(d.overhead.command_ms)}), health windows (${span(d.overhead.windows_ms)}) and the wait for approval`}>
            including overhead <b>{span(d.overhead.overhead_ms)}</b>
          </li>
        )}
      </ul>
    </>
  )
}
