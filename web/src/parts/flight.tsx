import type { VNode } from 'preact'
import type { Deployment } from '../api/types'
import { Link } from '../route'
import { now } from '../store'
import { BudgetBar } from './budget'
import { CommitOf } from './commit'
import { MachineBar } from './machines'
import { StandingBadge } from './standing'

/** A deployment under way, in a list. */
export function Flight({ d }: { d: Deployment }): VNode {
  return (
    <li class="flight" data-deployment={d.id}>
      <div class="flight-what"><Link to={`/deployments/${d.id}`} class="flight-app">{d.app}</Link><StandingBadge d={d} /></div>
      <BudgetBar d={d} now={now.value} />
      <CommitOf d={d} />
      {d.machines.target > 0 && <MachineBar d={d} />}
    </li>
  )
}
