import type { VNode } from 'preact'
import type { Ailment } from '../api/types'
import { age, count, release } from '../format'
import { Link } from '../route'
import { now } from '../store'
import { Panel } from './panel'
import { Reasons } from './reasons'

const shown = 12 // apps and regions

/** Apps that do badly now though their deployment succeeded; nothing while all do well. */
export function Ailing({ of }: { of: Ailment[] }): VNode | null {
  if (of.length === 0) return null
  return (
    <Panel title="Unhealthy" class="ailing">
      <ul class="samples" aria-live="polite">
        {of.slice(0, shown).map((a) => (
          <li key={`${a.app} ${a.region} ${a.deployment}`}>
            <b><span class="bad">✕</span> <Link to={`/apps/${a.app}`}>{a.app}</Link></b> on {count(a.machines)} of {count(a.targets)} machines in {a.region} for <span class="num">{age(a.since, now.value)}</span>: <Link to={`/deployments/${a.deployment}`}>release {release(a.generation)}</Link>{a.reverting && ', which is being reverted'}
            <Reasons of={a.samples ?? []} />
            {a.samples && a.machines > a.samples.length && <p class="dim">{count(a.machines - a.samples.length)} more may have other reasons: <code>starling logs {a.app}</code></p>}
            {a.rollback && <p class="dim">To restore the previous release: <code>{a.rollback}</code></p>}
          </li>
        ))}
        {of.length > shown && <li class="dim">and {count(of.length - shown)} more: <code>starling status --full</code></li>}
      </ul>
    </Panel>
  )
}
