import type { VNode } from 'preact'
import { leaderless, outage } from '../api/outage'
import { day } from '../format'
import { standing } from '../live'

/** Says that what is shown is old, and why. */
export function Old(): VNode | null {
  if (standing.value === 'broken') return <p class="broken" role="status">The server is not responding. This page shows the last known state, and will reconnect automatically.</p>
  const own = leaderless.value
  if (own) {
    return (
      <p class="broken" role="status" data-old={own.region}>
        <b>Last known state{own.since > 0 && <>, of {day(new Date(own.since).toISOString())}</>}.</b> Region {own.region} has no leader: nothing can be changed in it, and
        the health of machines is not known. They keep running what they have. The page goes on by itself.
      </p>
    )
  }
  if (!outage.value) return null
  return <p class="broken" role="status" data-old={outage.value}><b>Last known state of the apps at home in {outage.value}.</b> That region's leader is unreachable. This page will update automatically.</p>
}
