import type { VNode } from 'preact'
import type { AppTraffic, Brought, Phase, Revert, Standing } from '../api/types'
import { age, count } from '../format'
import { now } from '../store'
import { PhaseIcon } from './phase'

/** The conditions of apps, each with the shape and colour of a phase. */
const looks = {
  down: ['failed', 'no machines'], ailing: ['failed', 'unhealthy'], mixed: ['awaiting_approval', 'partial rollout'], unknown: ['queued', 'unknown'],
  updating: ['rolling_out', 'updating'], healthy: ['succeeded', 'healthy'], stopped: ['cancelled', 'stopped'], undeployed: ['queued', 'not deployed'],
} satisfies Record<string, [Phase, string]>

export interface Brief extends Brought { phase: Phase; phase_at: string; paused?: boolean; frozen?: string; standing?: Standing; actor?: string; watched_until?: string; rollback_reason?: string; suspicion?: string }
export interface AppRegion { name: string; machines: number; healthy: number; ailing?: number; absent?: number; traffic?: AppTraffic }
export interface CensusCounts { total: number; wanted: number; other: number; unknown: number }
interface RegionCensus extends CensusCounts { name: string; silent?: boolean; others?: { reason?: string }[] }
export interface Census extends CensusCounts { deployment?: string; regions: RegionCensus[]; converged: boolean; problems?: string[] }
export interface AppStatus {
  name: string; environment?: { name: string }; condition: keyof typeof looks; ailing_since?: string; regions: AppRegion[]
  release?: Brief; next?: Brief; behind?: number; failed?: Brief; census?: Census; cordoned?: number; reverting?: Revert; gave_up?: string; traffic?: AppTraffic; groups?: string[]
}
export interface AppStatusList { apps: AppStatus[]; unheard: string[]; deleted?: AppStatus[]; totals?: Record<string, number> }

export const statusEveryMS = 3000

/** Servers call an app updating while a broken machine lacks its release, although only a repair can change that. */
function awaitsRepair(a: AppStatus): boolean {
  if (a.condition !== 'updating' || a.next) return false
  return a.census?.regions.some((r) => r.others?.some((g) => g.reason === 'broken')) ?? false
}

/** The machines that answer are well, but some are unknown or run another release. */
const diverged = (a: AppStatus): boolean =>
  awaitsRepair(a) || (a.census?.converged === false && ['healthy', 'stopped', 'undeployed'].includes(a.condition))

const suspect = (a: AppStatus): boolean => a.condition === 'healthy' && Boolean(a.release?.suspicion ?? a.next?.suspicion)

function lookOf(a: AppStatus): [Phase, string] {
  if (a.reverting) return ['rolling_out', 'reverting']
  if (diverged(a)) return ['awaiting_approval', 'needs attention']
  if (suspect(a)) return ['awaiting_approval', 'suspect']
  return looks[a.condition] ?? looks.unknown
}

export function Condition({ a, large = false }: { a: AppStatus; large?: boolean }): VNode {
  const [like, word] = lookOf(a)
  return (
    <span class={`phase phase-${like}${large ? ' phase-large' : ''}`} data-condition={a.condition}>
      <PhaseIcon phase={like} />{word}{!a.reverting && a.ailing_since && ` for ${age(a.ailing_since, now.value)}`}
    </span>
  )
}

/** machinesText says how many machines of some regions are healthy. */
export function machinesText(regions: AppRegion[]): string {
  const sum = (of: 'machines' | 'healthy' | 'absent'): number => regions.reduce((n, r) => n + (r[of] ?? 0), 0)
  return `${count(sum('healthy'))} of ${count(sum('machines'))} healthy${sum('absent') ? `, ${count(sum('absent'))} absent` : ''}`
}

export function Unheard({ regions }: { regions: string[] }): VNode | null {
  return regions.length > 0 ? <p class="unheard" role="status"><b>Unreachable: {regions.join(', ')}.</b> Machines there count as unknown: they may be unhealthy, or run another release.</p> : null
}
