import type { VNode } from 'preact'
import { needsToken } from '../api/http'
import { awayFor, leaderless, outage } from '../api/outage'
import { overdue } from '../api/overdue'
import { day } from '../format'
import { standing, type Standing } from '../live'
import { path } from '../route'
import { loaded } from '../store'

export type Freshness = Standing | 'out' | 'old' | 'overdue' | 'partly'

/** freshness says whether what is shown is live, or else why not. */
export function freshness(): Freshness {
  if (needsToken.value) return 'out'
  if (standing.value !== 'live') return standing.value
  if (awayFor(path.value)) return 'old'
  return overdue() ? 'overdue' : outage.value ? 'partly' : 'live'
}

/** Says that what is shown is old, and why. */
export function Old(): VNode | null {
  if (needsToken.value) return null
  if (standing.value === 'broken') {
    const shows = loaded.value ? 'shows the last known state, and ' : ''
    return <p class="broken" role="status">The server is not responding. This page {shows}will reconnect automatically.</p>
  }
  const own = leaderless.value
  if (own) {
    return (
      <p class="broken" role="status" data-old={own.region}>
        <b>Last known state{own.since > 0 && <> as of {day(new Date(own.since).toISOString())}</>}.</b> Region {own.region} has no leader: changes are unavailable, and
        machine health is unknown. Machines keep running their current releases. This page will update automatically.
      </p>
    )
  }
  if (freshness() === 'overdue') return <p class="broken" role="status">Some requests fail or are slow, so parts of this page show the last known state. It will update automatically.</p>
  if (!outage.value) return null
  return <p class="broken" role="status" data-old={outage.value}><b>Last known state of apps whose home region is {outage.value}.</b> That region's leader is unreachable. This page will update automatically.</p>
}
