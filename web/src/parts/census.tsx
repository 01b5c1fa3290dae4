import type { VNode } from 'preact'
import { count } from '../format'
import type { AppStatus, CensusCounts } from './condition'

/** censusText says how many machines report the wanted release. */
export function censusText(c: CensusCounts): string {
  return `${count(c.wanted)} of ${count(c.total)} as wanted${c.other ? `, ${count(c.other)} other` : ''}${c.unknown ? `, ${count(c.unknown)} unknown` : ''}`
}

/** Lists why an app is not known to run what was asked for. */
export function Divergence({ a, title = 'Not converged' }: { a: AppStatus; title?: string }): VNode | null {
  if (!a.census || a.census.converged) return null
  return (
    <section class="divergence" aria-label={title}>
      <b>{title}: {censusText(a.census)}</b>
      <ul>{a.census.problems?.map((p) => <li key={p}>{p}</li>)}</ul>
    </section>
  )
}
