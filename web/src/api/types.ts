// What the page reads of the HTTP API (/openapi.json). Fields that newer servers add are optional here.

export type Phase =
  | 'queued' | 'building' | 'replicating' | 'staging' | 'awaiting_approval' | 'rolling_out'
  | 'succeeded' | 'failed' | 'cancelled'

export type Role = 'narrowed' | 'viewer' | 'deployer' | 'approver' | 'operator'

export interface Self { name: string; role: Role; tokens: boolean; expires_at?: string; region: string; version: string }

export interface Leader { region: string; name?: string; self: boolean; index: number; silent_ms?: number }

/** A node that is alive, but cannot do its work. */
export interface BrokenNode { node: string; region: string; role: string; fault: string; detail?: string }

export interface Region {
  name: string; local: boolean; leader?: string; servers: string[]; servers_alive?: number
  caches: number; workers: number; machines: number; seen: boolean; lost?: boolean; links?: RegionLink[]
  broken?: number; broken_samples?: BrokenNode[]
}

/** What one region receives from another. A round trip or rate of 0 has not been measured. */
export interface RegionLink {
  from: string; to: string; rtt_ms: number; loss: number; bytes_per_second: number; bytes: number; connections: number; active: boolean
}

export interface Bytes {
  artifact: number; new: number; wan: number; cache_out: number; peer: number; local: number
  peer_rack: number; peer_zone: number; peer_region: number
}

export interface FailureSample { node: string; region: string; reason: string }
/** An app that is not well on machines of a region, though its deployment went well there. */
export interface Ailment {
  app: string; region: string; deployment: string; generation: Generation; artifact?: string
  machines: number; targets: number; since: string; samples?: FailureSample[]; rollback?: string; reverting?: boolean
}
export interface SlowMachine { node: string; region: string; fetch_ms: number; bound: string }

export interface Counts {
  target: number; staged: number; due: number; healthy: number; failed: number; absent: number
  absent_leaving?: number
  cordoned?: number
  broken?: number; broken_samples?: BrokenNode[] // left behind
  absent_samples?: { node: string; region: string }[] // some of them
  leaving?: { target: number; due: number; stopped: number; failed: number } // that run the app and are no targets any more
  samples?: FailureSample[]; slowest?: SlowMachine[]
}

export interface Placing { name: string; placed: boolean; chunks_done: number; chunks_total: number }
export interface Moment { at_ms: number; region: string; event: string }
export interface Timings { queued_ms: number; build_ms: number; replicate_ms: number; stage_ms: number; approval_ms?: number; rollout_ms: number; total_ms: number }
export interface RegionTimes {
  region: string; upload_ms?: number; first_byte_ms?: number; placed_ms?: number
  fetch_ms?: number; staged_ms?: number; all_staged_ms?: number
}
export interface Quantiles { p50: number; p90: number; p99: number }
export interface Generation { epoch: number; sequence: number }

export interface Metric { query: string; window: string; min?: number; max?: number; min_ratio?: number; max_ratio?: number; margin?: number }
export interface MetricVerdict { metric: string; wave: number; reason: string; cause?: string; state: 'measuring' | 'good' | 'breached' | 'unknown' | 'passed' | 'failed' | 'skipped' }

export interface TrafficSummary { deployment: string; machines: number; replaced?: boolean; requests: number; errors: number; median_ms?: number; p99_ms?: number; closed_route?: number }
export interface AppTraffic { releases: TrafficSummary[]; no_data: number; unheard?: string[] }

export interface Strategy {
  gate: string; waves: string[]; regions?: string[][]; bake: string; max_failed: string; auto_revert: boolean; approval: boolean
  approvers?: { count: number; groups?: string[] }
  metric?: Record<string, Metric>; traffic?: { low_traffic: string; watch?: string }
}
export interface Approval { by: string; at: string; emergency?: string }
export interface AppSpec {
  environment?: { family: string; name: string; promote_from?: string }
  name: string; home: string; revision: number; hosts_at?: Record<string, string>
  source: { git?: string; branch?: string; image?: string }
  build?: { command: string[]; output: string; timeout: string } | null
  deploy: { targets: string; run?: string[]; deadline: string; keep: number; strategy: Strategy; hooks?: Hooks & { region?: Hooks; deployment?: Hooks } }
}
export interface Hooks { pre?: string[]; post?: string[] }

export interface Commit { sha: string; author: string; subject: string; at: string }
export interface CommitLog { commits?: Commit[]; omitted?: number; removed?: number; problem?: string }
export interface FieldChange { field: string; old?: string; new?: string }

/** What a deployment brings. */
export interface Brought { id: string; sha?: string; ref?: string; branch?: string; image?: string; image_digest?: string; artifact?: string; rollback_of?: string; order?: string; commit?: Commit; commits?: CommitLog }

export interface Deployment extends Brought {
  build_only?: { stage?: boolean; expires_at?: string }
  promotion?: Promotion
  id: string; app: string; home: string; sha: string; artifact: string; rollback_of?: string
  priority: number; rebuild?: boolean; actor: string; spec: AppSpec; generation: Generation
  reverted_by?: string; rollback?: { reason?: string }; standing?: Standing
  ending?: { decision: string; sampled?: boolean } // of a reason that quotes machines
  waits?: Wait[]; passed_by?: string
  verdicts?: MetricVerdict[]; ignore_metrics?: { by: string; reason: string }
  phase: Phase; reason: string; created_at: string; deadline: string; ended_at?: string; phase_at: string
  attempt: number; worker?: string; cache_hit: boolean; sandboxed: boolean; reverted_to?: string; unreachable_regions?: string[]
  fence?: { index: number; lease?: number; goal?: Generation }; hooks?: { state: string }[]
  wave: number; wave_at?: string; passed_waves?: { wave: number; healthy: number }[]; paused: boolean; superseded_by?: string
  hold?: { index: number; by?: string; at: string }; ignore_freeze?: { by: string; at: string }
  approval?: Approval; approvals?: Approval[]
  regions: Placing[]; timings: Timings; times?: RegionTimes[]; machines: Counts; bytes: Bytes
  fleet?: { region: string; progress: number[]; fetch_ms?: Quantiles }[]
  timeline: Moment[]
  overhead?: { overhead_ms: number; command_ms: number; windows_ms: number; approval_ms: number } // once it has succeeded
  ends_at?: string // when it will have ended, as its progress estimates
}

export interface RegionWhy extends Placing {
  heard: boolean; silent_ms: number; bytes: Bytes; target: number; staged: number; healthy: number; failed: number
}
/** A condition that a deployment does not meet yet, as its leader has evaluated it. */
export interface Wait { kind: string; text: string; detail?: string; subject?: string; command?: string; blocked?: boolean; later?: boolean }
export interface Standing { hold?: string; output?: string; failure?: string; reason?: string; undo?: string }
export interface Revert { from: string; to: string; machines: number }
export interface Why {
  traffic?: AppTraffic; phase_ms: number; waits_for: string[]; answer?: string[]; node_notes?: string[]; regions: RegionWhy[]
  standing?: Standing; refused?: string[]
  reverting?: Revert; output?: { region?: string; machine?: string; text?: string; note?: string }
}

export interface CellProgress {
  region: string; cell: string; zone?: string; machines: number; alive: number; silent_ms: number
  counts: Counts; progress?: number[]; fetch_ms?: Quantiles
}

/** How the machines' shares have grown: progress[i] counts those that hold i twentieths of the artifact. */
export interface CurvePoint { at_ms: number; progress: number[] }

/** What is known of a release; newer servers tell. */
export interface Judged { state?: 'trial' | 'proven' | 'rejected' | undefined; rejection?: string; rolled_back_by?: string }
export interface Release extends Judged { app: string; home: string; generation: Generation; deployment: string; sha?: string; image?: string; artifact: string; at: string }

export interface Node {
  name: string; region: string; zone?: string; rack?: string; roles: string[]; alive: boolean; not_known_yet?: boolean; addr: string; http?: string
  version?: string; cell?: string; standing?: string; running?: Record<string, string>; problem?: string; tags?: Record<string, string>
  disk_free_bytes?: number; fault?: string
}
export interface Cell { name: string; zone?: string; machines: number; racks: number; alive: number; silent_ms: number; speakers?: string[] }
export interface Cache {
  name: string; zone?: string; alive: boolean; used_bytes: number; max_bytes: number
  artifacts: number; pulling: number; out_bytes: number; problem?: string; heard: boolean
}
export interface RaftHealth {
  healthy: boolean; failure_tolerance: number
  servers: { name: string; status: string; leader: boolean; voter: boolean; healthy: boolean; last_contact_ms: number; last_term: number; last_index: number; stable_since: string }[]
}

/** One committed change, told by /v1/events. */
export interface Change {
  index: number; n: number; region: string; at: string; type: string
  app?: string; deployment?: string; phase?: Phase; actor?: string; detail?: string
}

/** How a deployment under way stands, told beside the changes. */
export interface Progress {
  deployment: string; app: string; phase: Phase; phase_at: string; attempt?: number; worker?: string
  wave: number; paused?: boolean; reason?: string; machines: Counts; bytes: Bytes; ends_at?: string; at: string; ailments?: Ailment[]; waits?: Wait[]
}

export const terminal = (p: Phase): boolean => p === 'succeeded' || p === 'failed' || p === 'cancelled'

export interface Warning { kind: string; region: string; subject: string; text: string; hint: string }

/** Where an artifact was proven. */
export interface Promotion { environment: string; deployment: string }
