import type { VNode } from 'preact'
import type { Deployment } from '../api/types'
import { day, who } from '../format'

/** Who has approved a deployment, and how many are missing: one of its facts. */
export function Approvals({ d }: { d: Deployment }): VNode | null {
  const want = d.spec.deploy.strategy.approvers
  const given = d.approvals ?? (d.approval && !d.approval.emergency ? [d.approval] : [])
  const missing = (want?.count ?? 0) - given.length
  const all = given.map((a) => `✓ ${who(a.by)}`)
  if (missing > 0) all.push(`${missing} more needed${want?.groups ? ` from ${want.groups.join(' or ')}` : ''}`)
  return all.length > 0 ? <div class="approvals"><dt>Approvals</dt><dd>{all.join(', ')}</dd></div> : null
}

export function Emergency({ d }: { d: Deployment }): VNode | null {
  if (!d.approval?.emergency) return null
  return (
    <div class="ending problem emergency" role="status">
      <b>Emergency: {d.approval.emergency}</b>
      <span>{who(d.approval.by)} bypassed the required approvals on {day(d.approval.at)}.</span>
    </div>
  )
}
