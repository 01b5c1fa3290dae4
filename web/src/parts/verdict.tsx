import type { VNode } from 'preact'
import { awayFor } from '../api/outage'
import { terminal, type Ailment, type Deployment, type Why } from '../api/types'
import { count, words } from '../format'
import { parts } from './budget'
import { MachineBar } from './machines'
import { metricTrouble, suspect } from './metrics'
import { nextStep, steps, type Step } from './waves'

const silentMS = 10_000

const machines = (n: number): string => `${count(n)} machine${n === 1 ? '' : 's'}`

function doing(d: Deployment): string {
  const c = d.machines
  const all = steps(d)
  switch (d.phase) {
    case 'building': return d.attempt > 1 ? `building, attempt ${d.attempt}` : 'building'
    case 'replicating': return `${d.regions.filter((r) => r.placed).length} of ${d.regions.length} regions have the artifact`
    case 'rolling_out': return `wave ${all.findIndex((s) => s.index === d.wave) + 1} of ${all.length}, ${count(c.healthy)} of ${machines(c.target)} healthy`
    case 'queued': return 'not started yet'
    default: return `${count(c.staged)} of ${machines(c.target)} have the artifact`
  }
}

function judge(d: Deployment, why: Why | null, ailing: Ailment[]): [tone: string, word: string, rest: string] {
  const c = d.machines
  const ill = ailing.reduce((n, a) => n + a.machines, 0)
  const failed = c.failed + (c.leaving?.failed ?? 0)
  if (d.phase === 'succeeded') {
    if (d.reverted_by) return ['bad', 'Failed while watched', 'the deployment succeeded, but its release then failed and a rollback was started']
    if (ill > 0) return ['bad', 'Unhealthy', `the deployment succeeded, but the app is now unhealthy on ${machines(ill)}`]
    if (suspect(d)) return ['warn', 'Succeeded under suspicion', 'a wave continued although its requests pointed to harm']
    if (d.unreachable_regions?.length) return ['warn', `Not confirmed by ${d.unreachable_regions.join(', ')}`, `confirmed by ${machines(c.healthy + (c.leaving?.stopped ?? 0))}; unreachable regions follow when they return`]
    if (d.order === 'stop' || d.order === 'delete') return ['good', 'Succeeded', 'the app was stopped on its machines']
    return [failed ? 'warn' : 'good', failed ? `Succeeded except on ${machines(failed)}` : 'Succeeded', `${count(c.healthy)} of ${machines(c.target)} became healthy`]
  }
  if (terminal(d.phase)) {
    const during = parts(d, 0).find((p) => p.state === 'ended')!.phase
    const left = during !== 'rolling_out' ? 'no machines were updated' : d.reverted_to ? 'machines were told to revert to the previous release' : d.fence?.goal ? 'there is no previous release, so the app is stopped' : 'machines were not reverted'
    return [d.phase === 'failed' ? 'bad' : '', `${d.phase === 'failed' ? 'Failed' : 'Cancelled'} while ${words(during)}`, left]
  }
  const silent = (why?.regions ?? []).filter((r) => (r.heard ? r.silent_ms : d.generation.sequence ? why!.phase_ms : 0) > silentMS).map((r) => r.name)
  if (failed > 0) return ['bad', `${machines(failed)} failed`, doing(d)]
  if (ill > 0) return ['bad', `Unhealthy on ${machines(ill)}`, doing(d)]
  if (awayFor(`/deployments/${d.id}`)) return ['warn', 'Last known state', doing(d)]
  if (d.paused) return ['warn', 'Paused', doing(d)]
  const trouble = metricTrouble(d)
  if (trouble) return [...trouble, doing(d)]
  if (silent.length > 0) return ['warn', `No report from ${silent.join(', ')}`, doing(d)]
  if (c.target === 0 && c.absent > 0) return ['warn', 'Waiting for machines', 'all are absent']
  if (d.phase === 'awaiting_approval') return ['warn', 'Awaiting approval', doing(d)]
  const blocked = d.waits?.find((w) => w.blocked)
  if (blocked) return ['warn', blocked.kind === 'freeze' ? 'Blocked by a freeze' : 'Held', doing(d)]
  if (d.waits?.some((w) => w.detail)) return ['', 'Waiting for machines', doing(d)]
  return d.phase === 'queued' ? ['', 'Queued', doing(d)] : ['good', 'On track', doing(d)]
}

/** Whether a deployment is going well, in one sentence. */
export function Verdict({ d, why, ailing }: { d: Deployment; why: Why | null; ailing: Ailment[] }): VNode {
  const [tone, word, rest] = judge(d, why, ailing)
  return (
    <div class="verdict">
      <p><b class={tone} aria-live="polite">{word}:</b> {rest}.</p>
      {d.machines.target > 0 && (d.phase === 'rolling_out' || d.phase === 'succeeded' || d.machines.failed > 0) && <MachineBar d={d} />}
    </div>
  )
}

/** nextOf says what follows the present phase or wave of a deployment under way. */
export function nextOf(d: Deployment): string {
  const wave = (s: Step | undefined): string => (s ? `the rollout reaches ${s.share.endsWith('%') ? `${s.share} of the machines` : machines(+s.share)}${s.regions && ` in ${s.regions}`}` : 'the deployment is complete')
  switch (parts(d, 0).find((p) => p.state === 'ahead')?.phase) {
    case 'building': return 'a worker builds it'
    case 'replicating': return 'the regions copy the artifact'
    case 'staging': return 'machines fetch the artifact'
    case 'awaiting_approval': return 'it needs approval'
    case 'rolling_out': return wave(steps(d)[0])
    default: return wave(nextStep(d))
  }
}
