import type { VNode } from 'preact'
import type { FailureSample } from '../api/types'

const nameOf = (s: FailureSample): string => `${s.region}/${s.node}`

/** A reason without its times, ports and process IDs. */
const shapeOf = (s: FailureSample): string => s.reason.replaceAll(/\d+([:.]\d+)+|\d{4,}/g, '')

/** byReason groups the machines that fail in a similar way, in the order of the samples. */
export function byReason(all: FailureSample[]): FailureSample[][] {
  return [...new Set(all.map(shapeOf))].map((shape) => all.filter((s) => shapeOf(s) === shape))
}

function Reason({ s }: { s: FailureSample }): VNode {
  return <pre tabIndex={0}><b>{nameOf(s)}</b> {s.reason}</pre>
}

/** Machines whose reasons resemble one that is shown. Theirs can be opened, since a number may matter. */
export function Similar({ of }: { of: FailureSample[] }): VNode | null {
  if (of.length === 0) return null
  return <details><summary class="dim">Failed in a similar way: {of.map(nameOf).join(', ')}</summary>{of.map((s) => <Reason key={nameOf(s)} s={s} />)}</details>
}

/** Why machines fail: each reason once. */
export function Reasons({ of }: { of: FailureSample[] }): VNode {
  return <>{byReason(of).map(([first, ...rest]) => <div key={nameOf(first!)}><Reason s={first!} /><Similar of={rest} /></div>)}</>
}
