import type { Counts, Deployment } from '../api/types'
import { count, percent } from '../format'
import { LeftBehind } from './broken'

/** Who is not among those that the bar counts: machines that are away, and those from which the app is taken. */
export function Others({ c }: { c: Counts }) {
  const named = c.absent_samples ?? []
  const more = c.absent - named.length
  const l = c.leaving
  return (
    <>
      {c.absent > 0 && <p class="others"><b>{count(c.absent)} absent</b>{named.length > 0 && <>: <span class="mono">{named.map((m) => `${m.region}/${m.node}`).join(', ')}</span>{more > 0 && ` and ${count(more)} more`}</>}. They get the release when they reconnect.</p>}
      <LeftBehind c={c} />
      {l && l.target > 0 && <p class="others"><b>Stopped on {count(l.stopped)} of {count(l.target)}</b> machines that are no longer targeted{l.failed > 0 && <>, <b class="bad">{count(l.failed)} failed</b></>}.</p>}
      {!!c.absent_leaving && <p class="others"><b>{count(c.absent_leaving)} absent</b> and no longer targeted. They may run the app until they reconnect.</p>}
      {!!c.cordoned && <p class="others"><b>{count(c.cordoned)} cordoned</b>, which the result does not cover.</p>}
    </>
  )
}

/** Where the targeted machines stand: healthy, staged, failed, and the rest. Nothing is green in a deployment that did not hold. */
export function MachineBar({ d }: { d: Deployment }) {
  const c = d.machines
  const ended = d.reverted_by ? 'was rolled back' : d.phase === 'failed' ? 'failed' : d.phase === 'cancelled' ? 'was cancelled' : ''
  if (c.target === 0) return <span class="dim">–</span>
  const staged = Math.max(0, c.staged - c.healthy)
  const text = `${count(c.healthy)} of ${count(c.target)} healthy${staged ? `, ${count(staged)} staged` : ''}${c.failed ? `, ${count(c.failed)} failed` : ''}${c.absent ? `, ${count(c.absent)} absent` : ''}${c.broken ? `, ${count(c.broken)} broken` : ''}${ended && ` before the deployment ${ended}`}`
  return (
    <span class="machines" title={text}>
      <span class="machines-track" role="img" aria-label={text}>
        <i class={ended ? 'bar-ended' : 'bar-healthy'} style={{ width: `${percent(c.healthy, c.target)}%` }} />
        <i class="bar-failed" style={{ width: `${percent(c.failed, c.target)}%` }} />
        {!ended && <i class="bar-staged" style={{ width: `${percent(staged, c.target)}%` }} />}
      </span>
      <span class="num">{count(c.healthy)}<span class="dim">/{count(c.target)}</span>{c.failed > 0 && <b class="bad"> ✕{count(c.failed)}</b>}</span>
    </span>
  )
}
