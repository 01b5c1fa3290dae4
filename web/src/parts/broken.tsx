import type { VNode } from 'preact'
import type { BrokenNode, Counts } from '../api/types'
import { count, words } from '../format'

// As in pkg/starling/broken.go.
const faults: Record<string, string> = {
  disk_full: 'the disk is full',
  disk_read_only: 'the disk is read-only',
  disk_error: 'the disk cannot be written',
  no_servers: 'the servers cannot be reached',
  unresponsive: 'the agent does not answer',
  stalled: 'the disk or network has stalled',
  previous_release: 'the previous release fails too',
  cannot_build: 'builds cannot run',
}

/** The broken machines that a deployment leaves behind, by cause. */
export function LeftBehind({ c }: { c: Counts }): VNode | null {
  if (!c.broken) return null
  const named: BrokenNode[] = c.broken_samples ?? []
  const more = c.broken - named.length
  return (
    <p class="others left-behind">
      <b class="warn">{count(c.broken)} broken and left behind</b>
      {[...new Set(named.map((n) => n.fault))].map((fault, i) => (
        <span key={fault}>{i === 0 ? ': ' : '; '}<span class="mono">{named.filter((n) => n.fault === fault).map((n) => `${n.region}/${n.node}`).join(', ')}</span> ({faults[fault] ?? words(fault)})</span>
      ))}
      {named.length > 0 && more > 0 && ` and ${count(more)} more`}. They catch up after repair.
    </p>
  )
}
