import type { VNode } from 'preact'
import type { Revert, Why } from '../api/types'
import { count } from '../format'
import { Link } from '../route'
import { Panel } from './panel'

export function Reverting({ r }: { r: Revert }): VNode {
  const left = r.machines > 0 && `, ${count(r.machines)} machine${r.machines === 1 ? '' : 's'} left`
  return <p class="unheard" role="status"><b>Reverting</b> from <Link to={`/deployments/${r.from}`} class="mono">{r.from}</Link> to the previous release{left}. No rollback is needed.</p>
}

/** The most likely error message of a failed release. */
export function FailureOutput({ o }: { o: NonNullable<Why['output']> }): VNode {
  return (
    <Panel title="Output before the failure">
      <ul class="samples"><li>{o.note ?? <><b class="mono">{o.region}/{o.machine}</b><pre tabIndex={0}>{o.text}</pre></>}</li></ul>
    </Panel>
  )
}
