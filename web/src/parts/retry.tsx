import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { useAllowed } from '../allowed'
import type { Deployment } from '../api/types'
import { submit, type Source } from '../submit'
import { branchOf, CommitOf } from './commit'
import { Refused, useAnswer } from './deploy'
import { Confirm } from './dialog'
import { PlanFacts, type Plan } from './plan'

/** sourceOf names the same code as d. A branch or an image's tag is resolved again only if d failed before it was resolved. */
function sourceOf(d: Deployment): Source {
  if (d.promotion) return { promote_from: d.promotion.environment, artifact: d.artifact }
  if (d.image) return { image: d.image_digest ? `${d.image.replace(/@.*/, '')}@${d.image_digest}` : d.image }
  if (d.sha) return { sha: d.sha }
  return d.ref ? { ref: d.ref } : { artifact: d.artifact }
}

function Ask({ d, close }: { d: Deployment; close: () => void }): VNode {
  const [tries, setTries] = useState(0)
  const source = { ...sourceOf(d), priority: d.priority }
  const plan = useAnswer<Plan>(`/v1/apps/${d.app}/plan?commits=true`, JSON.stringify(source), tries)
  const submission = { ...source, ...(d.rebuild && { rebuild: d.rebuild }) }
  return (
    <Confirm title="Retry this deployment?" confirm="Retry" ready={plan.value !== undefined} close={close} act={() => submit(d.app, submission, source.sha && branchOf(d))}>
      <CommitOf d={d} />
      <p>This starts a new deployment of <b>{d.app}</b>, with its current settings and secrets.{source.ref && ' It takes the newest commit of that name.'}{d.rebuild && ' It reuses no earlier build.'}</p>
      {plan.value ? <PlanFacts plan={plan.value} rebuild={d.rebuild} /> : plan.problem ? <Refused problem={plan.problem} again={() => setTries(tries + 1)} /> : <p>Planning…</p>}
    </Confirm>
  )
}

/** Submits a failed deployment again. Builds, rollbacks and restarts have their own buttons on the app's page. */
export function Retry({ d }: { d: Deployment }): VNode | null {
  const [asked, setAsked] = useState(false)
  const allowed = useAllowed('app', d.app)
  if (d.phase !== 'failed' || d.build_only || d.order || d.rollback_of || !allowed?.includes('get-repository')) return null
  return (
    <>
      <button type="button" class="button" data-action="retry" onClick={() => setAsked(true)}>Retry…</button>
      {asked && <Ask d={d} close={() => setAsked(false)} />}
    </>
  )
}
