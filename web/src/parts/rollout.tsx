import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { useAllowed } from '../allowed'
import { post, Problem } from '../api/http'
import { submit } from '../submit'
import { CommitOf } from './commit'
import type { AppStatus, Brief } from './condition'
import { Refused, useAnswer } from './deploy'
import { Confirm } from './dialog'
import { PlanFacts, type Plan } from './plan'

function Ask({ app, release, close }: { app: string; release: Brief; close: () => void }): VNode {
  const [tries, setTries] = useState(0)
  const source = { artifact: release.artifact ?? '' }
  const plan = useAnswer<Plan>(`/v1/apps/${app}/plan`, JSON.stringify(source), tries)
  const rollOut = async (): Promise<void> => {
    const now = await post<Plan>(`/v1/apps/${app}/plan`, source)
    if (now.previous.artifact !== source.artifact || now.waits_for.some((w) => w.kind === 'deployment')) {
      throw new Problem(412, 'Another deployment has started meanwhile, and this would undo it.', 'Dismiss this question, and wait for that deployment.')
    }
    if (now.hash !== plan.value?.hash) {
      setTries(tries + 1)
      throw new Problem(412, 'The plan has changed since it was shown.', 'Review the new plan, then roll out.')
    }
    await submit(app, source)
  }
  return (
    <Confirm title={`Roll out the current settings and secrets of ${app}?`} confirm="Roll out" ready={plan.value !== undefined} act={rollOut} close={close}>
      <CommitOf d={release} />
      <p>The running release is deployed again, without a build.</p>
      {plan.value ? <PlanFacts plan={plan.value} /> : plan.problem ? <Refused problem={plan.problem} again={() => setTries(tries + 1)} /> : <p>Planning…</p>}
    </Confirm>
  )
}

/** Deploys the running release with the current settings and secrets. It is not offered while that would undo another deployment. */
export function RollOut({ a, label }: { a: AppStatus; label: string }): VNode {
  const [asked, ask] = useState<Brief | null>(null)
  const mayDeploy = useAllowed('app', a.name)?.includes('get-repository') // which takes the same right
  const { release } = a
  return (
    <>
      {mayDeploy && release?.artifact && !a.next && a.condition !== 'stopped' && <button type="button" class="button" data-action="roll-out" onClick={() => ask(release)}>{label}</button>}
      {asked && <Ask app={a.name} release={asked} close={() => ask(null)} />}
    </>
  )
}
