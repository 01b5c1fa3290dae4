import type { VNode } from 'preact'
import { terminal, type Phase, type Standing, type Wait } from '../api/types'
import { PhaseBadge, PhaseIcon } from './phase'
import { withCode } from './warnings'

/** What every list knows of a deployment. */
export interface Listed { phase: Phase; paused?: boolean; frozen?: string; reverted_by?: string; standing?: Standing; waits?: Wait[] }

/** outcomeOf is the phase, except that a deployment whose release a watch has rolled back counts as failed. */
export const outcomeOf = (d: Listed): Phase => (d.reverted_by ? 'failed' : d.phase)

/** holdOf prefers the waits, which the stream keeps up to date. */
const holdOf = (d: Listed): string | undefined => (d.waits ? d.waits.filter((w) => w.blocked).map((w) => w.text).join('; ') || undefined : d.standing?.hold ?? d.frozen)

/** noteOf says what holds a deployment, or what has undone it. A record's phase can be newer than its standing. */
const noteOf = (d: Listed): string | undefined => (terminal(d.phase) ? d.standing?.undo : holdOf(d) ?? d.standing?.undo)

/** How a deployment stands, in a word or two. Every page shows deployments with it. */
export function StandingBadge({ d, large = false }: { d: Listed; large?: boolean }): VNode {
  const under = !terminal(d.phase)
  const held = under && d.phase !== 'awaiting_approval' && holdOf(d) !== undefined
  const frozen = d.waits ? d.waits.some((w) => w.kind === 'freeze') : Boolean(d.frozen)
  const mark = !under ? '' : d.paused ? 'paused' : frozen ? 'frozen' : held ? 'held' : ''
  return (
    <span title={noteOf(d)}>
      {d.reverted_by
        ? <span class={`phase phase-failed${large ? ' phase-large' : ''}`}><PhaseIcon phase="failed" />rolled back</span>
        : <PhaseBadge phase={d.phase} mark={mark} large={large} />}
    </span>
  )
}

/** The server's sentence about it, where a list has room. */
export function StandingNote({ d }: { d: Listed | undefined }): VNode | null {
  const note = d && noteOf(d)
  return note ? <div class="sub standing-note" title={note}>{withCode(note)}</div> : null
}
