import type { ComponentChildren, VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { useAllowed } from '../allowed'
import { get, post } from '../api/http'
import { terminal, type Deployment, type Role } from '../api/types'
import { digest } from '../format'
import { list, put, self } from '../store'
import { CommitOf } from './commit'
import { Confirm } from './dialog'
import { PlanFacts, type Plan } from './plan'
import { Retry } from './retry'
import { RollBack, RollBackButton } from './rollback'
import { nextStep } from './waves'

const order: Role[] = ['viewer', 'deployer', 'approver', 'operator']

/** may reports whether the token in use has a role, or one above it. */
export const may = (role: Role): boolean => self.value !== null && order.indexOf(self.value.role) >= order.indexOf(role)

/** advances names the action whose refusal by the server also applies to this one. */
interface Action { name: string; advances?: 'approve' | 'promote'; fits(d: Deployment): boolean; danger?: boolean; primary?: boolean; title: string; text(d: Deployment): ComponentChildren }

const rolling = (d: Deployment): boolean => d.phase === 'rolling_out'

/** inForce reports whether machines run what d has left. From any other, a rollback would take back something else than is shown. */
function inForce(d: Deployment): boolean {
  return !d.reverted_by && list.value.find((o) => o.app === d.app && (o.phase === 'succeeded' || (o.phase === 'failed' && o.timings.rollout_ms > 0 && !o.fence?.goal)))?.id === d.id
}

/** bodyOf says how an action is meant: an approval names its plan, a promotion the step that it ends, so that a retry cannot skip two. */
function bodyOf(name: string, d: Deployment, plan: Plan | null, reason: string): unknown {
  if (name === 'emergency') return { plan: plan?.hash, reason }
  if (name === 'approve') return plan ? { plan: plan.hash } : {}
  return name === 'promote' ? { wave: d.wave } : {}
}

const actions: Action[] = [
  { name: 'approve', advances: 'approve', primary: true, fits: (d) => d.phase === 'awaiting_approval', title: 'Approve this rollout?', text: (d) => <p>All regions have the artifact, and {d.machines.staged} of {d.machines.target} machines have it on disk. After {(d.spec.deploy.strategy.approvers?.count ?? 1) > 1 ? 'the last approval' : 'your approval'} the first wave begins: <b>{(d.spec.deploy.strategy.waves ?? [])[0] ?? '100%'}</b>.</p> },
  { name: 'resume', primary: true, fits: (d) => d.paused && !terminal(d.phase), title: 'Resume the rollout?', text: () => <p>It continues from its current wave.</p> },
  { name: 'pause', fits: (d) => !d.paused && !terminal(d.phase), title: 'Pause this deployment?', text: () => <p>No further wave starts until it is resumed. Its deadline still applies.</p> },
  { name: 'promote', advances: 'promote', fits: (d) => rolling(d) && nextStep(d) !== undefined, title: 'Promote to the next wave now?', text: (d) => <p>The current wave does not have to finish or bake{d.spec.deploy.strategy.metric && ', or pass canary analysis'}. The next wave covers <b>{nextStep(d)?.share}</b> of the machines{nextStep(d)?.regions ? ` in ${nextStep(d)!.regions}` : ''}.</p> },
  { name: 'emergency', advances: 'approve', danger: true, fits: (d) => d.phase === 'awaiting_approval', title: 'Roll out without approvals?', text: () => <p>The first wave begins now. Your name and reason are recorded and included in notifications.</p> },
  { name: 'abort', danger: true, fits: (d) => rolling(d), title: 'Abort the rollout?', text: (d) => <p>The deployment fails immediately, {d.spec.deploy.strategy.auto_revert ? 'and the machines return to the previous release' : 'and the machines keep their current release, because auto_revert is off'}.</p> },
  { name: 'cancel', danger: true, fits: (d) => !terminal(d.phase), title: 'Cancel this deployment?', text: () => <p>Machines that have switched return to the previous release. Late results of its builds and hooks are ignored.</p> },
]

const buildActions: Action[] = [
  { name: 'cancel', danger: true, fits: (d) => !terminal(d.phase), title: 'Cancel this build?', text: () => <p>Machines remove what they have staged of it.</p> },
]

/** An approval names the hash of the plan that was shown. */
function ShownPlan({ d: { id }, shown }: { d: Deployment; shown(p: Plan): void }): VNode | null {
  const [plan, set] = useState<Plan | null>(null)
  useEffect(() => {
    const stop = new AbortController()
    get<Plan>(`/v1/deployments/${id}/plan?commits=true`, stop.signal).then((p) => { set(p); shown(p) }, () => {}) // without it the approval is of what was submitted
    return () => stop.abort()
  }, [id])
  if (!plan) return null
  return (
    <>
      <PlanFacts plan={{ ...plan, waits_for: plan.waits_for.filter((w) => w.kind !== 'approval') }} />
      <p class="small">Plan <span class="mono">{digest(plan.hash)}</span>: the approval applies only to this plan.</p>
    </>
  )
}

/** The hooks that a deployment will run, in their order. */
function HookList({ d }: { d: Deployment }): VNode | null {
  const h = d.spec.deploy.hooks
  const all: [string, string[] | undefined][] = [
    ['Before, once', h?.deployment?.pre], ['Before, in each region', h?.region?.pre], ['Before, on each machine', h?.pre],
    ['After, on each machine', h?.post], ['After, in each region', h?.region?.post], ['After, once', h?.deployment?.post],
  ]
  const hooks = all.filter(([, argv]) => argv?.length)
  if (hooks.length === 0) return null
  return (
    <div class="plan">
      <dl class="pairs"><div><dt>Hooks</dt><dd>{hooks.map(([when, argv]) => <p key={when}>{when}: <span class="mono">{argv!.join(' ')}</span></p>)}</dd></div></dl>
    </div>
  )
}

/** What may be done with a deployment by the caller's rights; everything asks first. refused is undefined until the server has told. */
export function Actions({ d, refused }: { d: Deployment; refused: string[] | undefined }) {
  const [asked, setAsked] = useState<Action & { about: Deployment } | null>(null) // the question is about the deployment as it was at the click
  const [back, setBack] = useState(false)
  const [plan, setPlan] = useState<Plan | null>(null)
  const [reason, setReason] = useState('')
  const allowed = useAllowed('deployment', d.id, d.phase)
  const ofApp = useAllowed('app', d.app)
  const possible = (a: Action): boolean => !a.advances || (!d.paused && refused?.includes(a.advances) === false)
  const able = (d.build_only ? buildActions : actions).filter((a) => allowed?.includes(`${a.name}-deployment`) && a.fits(d) && possible(a))
  return (
    <div class="actions" role="group" aria-label="Actions" aria-busy={allowed === null || ofApp === null || refused === undefined}>
      {able.map((a) => <button key={a.name} type="button" class={`button ${a.primary ? 'primary' : a.danger ? 'danger-quiet' : ''}`} data-action={a.name} onClick={() => setAsked({ ...a, about: d })}>{a.name[0]!.toUpperCase() + a.name.slice(1)}</button>)}
      <Retry d={d} />
      {inForce(d) && ofApp?.includes('rollback-app') && <RollBackButton app={d.app} ask={() => setBack(true)} />}
      {asked && (
        <Confirm title={asked.title} confirm={asked.name[0]!.toUpperCase() + asked.name.slice(1)} danger={asked.danger ?? false} close={() => setAsked(null)}
          act={async () => { put([await post<Deployment>(`/v1/deployments/${d.id}/${asked.name}`, bodyOf(asked.name, asked.about, plan, reason))]) }}>
          <p><b>{d.app}</b> <span class="mono">{d.id}</span></p>
          <CommitOf d={d} />
          {asked.text(asked.about)}
          {asked.name === 'emergency' && <label class="field">Reason<input required value={reason} autocomplete="off" onInput={(e) => setReason(e.currentTarget.value)} /></label>}
          {['approve', 'emergency'].includes(asked.name) && <><ShownPlan d={d} shown={setPlan} /><HookList d={d} /></>}
        </Confirm>
      )}
      {back && <RollBack app={d.app} close={() => setBack(false)} />}
    </div>
  )
}
