import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { useAllowed } from '../allowed'
import { post, Problem } from '../api/http'
import type { Commit, CommitLog, Deployment, Phase, Promotion } from '../api/types'
import { ago, count, day, digest } from '../format'
import { Link, navigate } from '../route'
import { now, put } from '../store'
import { useRead } from '../use'
import { CommitOf, News } from './commit'
import { Refused, useAnswer } from './deploy'
import { Confirm } from './dialog'
import { Panel } from './panel'
import { PhaseBadge } from './phase'
import { PlanFacts, type Plan } from './plan'

interface Release { number: number; deployment: string; sha?: string; commit?: Commit; artifact: string; at: string; promotion?: Promotion }

interface Environment {
  family: string; name: string; app: string; promote_from?: string; release?: Release; unproven?: string; pending?: string; pending_phase?: Phase
  follows?: string; relation?: keyof typeof relations; commits?: CommitLog
}

const relations = { same: 'same as', behind: 'behind', ahead: 'ahead of', apart: 'differs from' }
const everyMS = 3000
const maxCommits = 3

const distance = (e: Environment): number => (e.commits?.commits?.length ?? 0) + (e.commits?.omitted ?? 0)

/** Asks about the release that was on the page at the click. The server refuses if the source runs another by now. */
function Promote({ to, release, close }: { to: Environment; release: Release; close(): void }): VNode {
  const [plans, setPlans] = useState(0)
  const what = { promote_from: to.follows, artifact: release.artifact, sha: release.sha }
  const plan = useAnswer<Plan>(`/v1/apps/${to.app}/plan?commits=true`, JSON.stringify(what), plans)
  const promote = async (): Promise<void> => {
    if ((await post<Plan>(`/v1/apps/${to.app}/plan`, what)).hash !== plan.value?.hash) {
      setPlans(plans + 1)
      throw new Problem(412, 'The plan has changed since it was shown.', 'Review the new plan, then promote.')
    }
    const d = await post<Deployment>('/v1/deployments', { app: to.app, ...what })
    put([d])
    navigate(`/deployments/${d.id}`)
  }
  return (
    <Confirm title={`Promote ${to.family} to ${to.name}?`} confirm="Promote" danger={to.relation !== 'behind'} ready={plan.value !== undefined} act={promote} close={close}>
      <CommitOf d={{ ...release, id: release.deployment }} stacked />
      <p>Artifact <span class="mono">{digest(release.artifact)}</span> is promoted unchanged from {to.follows} to {to.name}, with the settings and secrets of {to.name}.</p>
      {to.relation !== 'behind' && <p class="warn">This release {to.relation === 'ahead' ? 'is older than' : 'may lack commits from'} the current release in {to.name}.</p>}
      <div aria-live="polite">
        {plan.value ? <PlanFacts plan={plan.value} />
          : plan.problem ? <Refused problem={plan.problem} again={() => setPlans(plans + 1)} /> : 'Planning…'}
      </div>
    </Confirm>
  )
}

/** How an environment stands to the one that it follows, and the way to close the gap. */
function Gap({ e, from }: { e: Environment; from: Environment }): VNode | null {
  const [asked, ask] = useState<{ to: Environment; release: Release } | null>(null)
  const mayDeploy = useAllowed('app', e.app)?.includes('restart-app') // which takes the same right
  const { release } = from
  if (!e.relation || !release) return null
  const n = distance(e)
  return (
    <div class="env-gap" data-relation={e.relation}>
      <div class="env-line">
        <b>{n > 0 && `${count(n)} commit${n > 1 ? 's' : ''} `}{relations[e.relation]} {from.name}</b>
        {e.relation !== 'same' && mayDeploy && (
          <button type="button" class={`button ${e.relation === 'behind' && !e.pending ? 'primary' : ''}`} disabled={Boolean(from.unproven)}
            aria-label={`Promote ${from.name} to ${e.name}`} onClick={() => ask({ to: e, release })}>Promote…</button>
        )}
      </div>
      <News log={e.commits} most={maxCommits} />
      {asked && <Promote {...asked} close={() => ask(null)} />}
    </div>
  )
}

function Card({ e, all, here }: { e: Environment; all: Environment[]; here: boolean }): VNode {
  const r = e.release
  const from = all.find((o) => o.name === e.follows)
  const followed = all.some((o) => o.follows === e.name)
  return (
    <li class="env" data-environment={e.name} aria-current={here}>
      <div class="env-line">
        <h3>{here ? e.name : <Link to={`/apps/${e.app}`}>{e.name}</Link>} {e.promote_from && <span class="pill">promotions only</span>}</h3>
        {e.pending_phase && <Link to={`/deployments/${e.pending}`}><PhaseBadge phase={e.pending_phase} /></Link>}
      </div>
      {!r ? <p class="dim">No release yet.</p> : <>
        <CommitOf d={{ ...r, id: r.deployment }} link stacked />
        <p class="env-facts num" title={day(r.at)}>Release {r.number}, artifact <span class="mono">{digest(r.artifact)}</span>, {r.promotion && `from ${r.promotion.environment} `}{ago(r.at, now.value)}</p>
        {followed && (e.unproven ? <p class="warn">Not proven: {e.unproven}.</p> : <p class="good">✓ Proven: deployed here and healthy.</p>)}
      </>}
      {from && <Gap e={e} from={from} />}
    </li>
  )
}

/** The environments of an app's family, in the order in which a release passes them. */
export function Environments({ app, family, changes }: { app: string; family: string; changes: number }): VNode {
  const { value, problem } = useRead<Environment[]>(`/v1/apps/${app}/environments`, everyMS, changes)
  return (
    <Panel title={`Environments of ${family}`}>
      {problem && <p class="problem" role="alert"><b>{problem.message}</b><span>{problem.hint}</span></p>}
      {value && <ol class="envs">{value.map((e) => <Card key={e.app} e={e} all={value} here={e.app === app} />)}</ol>}
    </Panel>
  )
}
