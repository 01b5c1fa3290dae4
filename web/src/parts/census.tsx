import type { VNode } from 'preact'
import { count } from '../format'
import type { AppStatus, CensusCounts } from './condition'
import { withCode } from './warnings'

/** upToDateText says how many machines report the wanted release. */
export const upToDateText = (c: CensusCounts): string => `${count(c.wanted)} of ${count(c.total)} up to date`

/** restText counts the other machines. */
export function restText(c: CensusCounts): string {
  return [c.other && `${count(c.other)} out of date`, c.unknown && `${count(c.unknown)} unknown`].filter(Boolean).join(', ')
}

export const censusText = (c: CensusCounts): string => [upToDateText(c), restText(c)].filter(Boolean).join(', ')

/** Lists why an app is not known to run what was asked for. */
export function Divergence({ a, title }: { a: AppStatus; title?: string }): VNode | null {
  if (!a.census || a.census.converged) return null
  title ??= a.next || a.reverting ? 'Change in progress' : 'Needs attention'
  return (
    <section class="divergence" aria-label={title}>
      <b>{title}{a.census.wanted < a.census.total && `: ${censusText(a.census)}`}</b>
      <ul>{a.census.problems?.map((p) => <li key={p}>{withCode(p)}</li>)}</ul>
    </section>
  )
}
