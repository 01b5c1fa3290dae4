import type { ComponentChildren, VNode } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { post } from '../api/http'
import type { Deployment, FieldChange, Generation, Judged } from '../api/types'
import { release } from '../format'
import { navigate } from '../route'
import { put } from '../store'
import { News } from './commit'
import { useAnswer } from './deploy'
import { Confirm } from './dialog'
import { ReleaseState } from './releasestate'

interface RollbackPlan {
  to: { generation: Generation }; changes: FieldChange[]; secrets: { name: string; old?: number; new?: number }[]
  restored_state?: Judged['state']; replaced_secrets?: string[]; cancels?: string[]; max_unavailable?: string; deregister_delay?: string; warnings?: string[]
}

const version = (n: number | undefined): string => (n ? `version ${n}` : '')

function Restored({ plan }: { plan: RollbackPlan }): VNode {
  const secrets = plan.secrets.map((s) => ({ field: s.name, old: version(s.old), new: version(s.new) }))
  return (
    <div class="plan">
      {plan.restored_state && <p>This release is <ReleaseState state={plan.restored_state} /></p>}
      {plan.changes.length + secrets.length === 0 && <p>Settings and secrets stay the same.</p>}
      {plan.changes.length > 0 && <div><b>Settings that go back</b><News changes={plan.changes} most={Infinity} /></div>}
      {secrets.length > 0 && <div><b>Secrets that go back</b><News changes={secrets} most={Infinity} /></div>}
      {plan.cancels && <p>Cancels <span class="mono">{plan.cancels.join(', ')}</span>.</p>}
      {plan.warnings?.map((w) => <p key={w} class="warn">{w}</p>)}
    </div>
  )
}

/** Confirms a rollback to the release with the sequence `to`, or to the previous one. It works without the preview too. */
export function RollBack({ app, to, children, close }: { app: string; to?: number; children?: ComponentChildren; close(): void }): VNode {
  const [secrets, setSecrets] = useState('')
  const path = `/v1/apps/${app}/rollback?to=${to ?? 0}`
  const { value: plan, problem } = useAnswer<RollbackPlan>(secrets === 'current' ? `${path}&secrets=current` : path, '', 0)
  const asked = useRef('') // the choice stays when the plan with current values no longer names them
  const replaced = asked.current ||= plan?.replaced_secrets?.join(', ') ?? ''
  const [atOnce, setAtOnce] = useState(false)
  const shown = to ?? plan?.to.generation.sequence // sent back, because the previous release may change meanwhile
  const limits = [plan?.max_unavailable && `max_unavailable (${plan.max_unavailable})`, plan?.deregister_delay && `deregister_delay (${plan.deregister_delay})`].filter(Boolean).join(' and ')
  return (
    <Confirm title={`Roll ${app} back?`} confirm="Roll back" danger ready={!replaced || (secrets !== '' && (plan ?? problem) !== undefined)} close={close}
      act={async () => {
        const d = await post<Deployment>(`/v1/apps/${app}/rollback`, { to: shown, ...(secrets && { secrets }), ...(atOnce && { at_once: true }) })
        put([d])
        navigate(`/deployments/${d.id}`)
      }}>
      <p>{shown ? <>Release <b class="num">{release({ sequence: shown })}</b> of <b>{app}</b> is redeployed.</> : <>The previous release of <b>{app}</b> is redeployed.</>} Machines that still have it download nothing.</p>
      {children}
      <div aria-live="polite">
        {plan ? <Restored plan={plan} /> : problem ? <p class="warn">Cannot show which settings and secrets go back: {problem.message}</p> : <p>Comparing settings and secrets…</p>}
      </div>
      {replaced && Object.entries({ current: `Keep the current values of ${replaced}.`, release: 'Restore the earlier values, which still work.' }).map(([value, text]) => (
        <label key={value} class="option"><input type="radio" name="secrets" checked={secrets === value} onChange={() => setSecrets(value)} />{text}</label>
      ))}
      {limits && <label class="option"><input type="checkbox" checked={atOnce} onChange={(e) => setAtOnce(e.currentTarget.checked)} />Switch all machines at once, ignoring {limits}. Requests may fail meanwhile.</label>}
    </Confirm>
  )
}
