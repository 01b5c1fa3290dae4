import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { useAllowed } from '../allowed'
import { open, post, Problem } from '../api/http'
import type { AppSpec, Commit } from '../api/types'
import { learn } from '../commits'
import { ago, day } from '../format'
import { now } from '../store'
import { submit } from '../submit'
import { CommitOf, refName } from './commit'
import { Confirm } from './dialog'
import { PlanFacts, type Plan } from './plan'
import { WrittenFiles } from './written'

interface Repository { ref: string; branches: string[]; tags: string[]; commits: Commit[] }

const typingMS = 400
const other = ':other' // no ref has a colon
const json = { 'Content-Type': 'application/json' }

/** useAnswer asks once for each question and try. Unlike useRead it never reads again by itself: a choice must not move under the hand. */
export function useAnswer<T>(path: string, body: string, tries: number): { value?: T; problem?: Problem } {
  const question = `${path} ${body} ${tries}`
  const [state, set] = useState<{ question: string; value?: T; problem?: Problem }>({ question })
  useEffect(() => {
    if (!path) return
    const stop = new AbortController()
    open(path, { signal: stop.signal, ...(body && { method: 'POST', body, headers: json }) }).then((res) => res.json()).then(
      (value: T) => { if (!stop.signal.aborted) set({ question, value }) },
      (err) => { if (!stop.signal.aborted) set({ question, problem: err instanceof Problem ? err : new Problem(0, String(err)) }) },
    )
    return () => stop.abort()
  }, [path, body, question])
  return state.question === question ? state : {}
}

export function Refused({ problem, again }: { problem: Problem; again(): void }): VNode {
  return <p class="problem" role="alert"><b>{problem.message}</b><span>{problem.hint} <button type="button" class="button" onClick={again}>Try again</button></span></p>
}

function Refs({ of, value, choose }: { of: Repository | undefined; value: string; choose(ref: string): void }): VNode {
  const group = (label: string, prefix: string, names: string[] = []): VNode | false => {
    const refs = names.map((n) => prefix + n).filter((ref) => ref !== of?.ref)
    return refs.length > 0 && <optgroup label={label}>{refs.map((ref) => <option key={ref} value={ref}>{refName(ref)}</option>)}</optgroup>
  }
  return (
    <label class="field">Branch or tag
      <select value={value} onChange={(e) => choose(e.currentTarget.value)}>
        <option value="">{of ? refName(of.ref) : 'the app’s branch'}</option>
        {group('Branches', 'refs/heads/', of?.branches)}
        {group('Tags', 'refs/tags/', of?.tags)}
        <option value={other}>by name or hash…</option>
      </select>
    </label>
  )
}

function Choose({ app, running, close }: { app: string; running: string | undefined; close(): void }): VNode {
  const [selected, select] = useState('')
  const [typed, type] = useState('')
  const [settled, settle] = useState('')
  const [picked, pick] = useState('')
  const [reads, setReads] = useState(0)
  const [plans, setPlans] = useState(0)
  useEffect(() => {
    const timer = setTimeout(() => settle(typed), typingMS)
    return () => clearTimeout(timer)
  }, [typed])
  const ref = selected !== other ? selected : typed === settled ? typed.trim() : ''
  const first = useAnswer<Repository>(`/v1/apps/${app}/repository`, '', reads)
  const named = useAnswer<Repository>(ref && `/v1/apps/${app}/repository?ref=${encodeURIComponent(ref)}`, '', reads)
  const found = selected ? named : first
  const commits = found.value?.commits ?? []
  // A full hash can be queued while no worker reads the repository.
  const sha = (commits.find((c) => c.sha === picked) ?? commits[0])?.sha ?? (found.problem && /^([0-9a-f]{40}|[0-9a-f]{64})$/.test(ref) ? ref : undefined)
  const plan = useAnswer<Plan>(sha ? `/v1/apps/${app}/plan?commits=true` : '', JSON.stringify({ sha }), plans)
  const deploy = async (): Promise<void> => {
    if ((await post<Plan>(`/v1/apps/${app}/plan`, { sha })).hash !== plan.value?.hash) {
      setPlans(plans + 1)
      throw new Problem(412, 'The plan has changed since it was shown.', 'Review the new plan, then deploy.')
    }
    learn(commits)
    const from = found.value?.ref ?? ''
    await submit(app, { sha }, from === 'HEAD' || sha?.startsWith(from) ? '' : refName(from))
  }
  return (
    <Confirm title={`Deploy ${app}`} confirm="Deploy" ready={plan.value !== undefined} act={deploy} close={close}>
      <div class="choose">
        <Refs of={first.value} value={selected} choose={(to) => { select(to); pick('') }} />
        {selected === other && <label class="field">Name or hash<input value={typed} spellcheck={false} autocomplete="off" onInput={(e) => { type(e.currentTarget.value); pick('') }} /></label>}
        {found.problem && <Refused problem={found.problem} again={() => setReads(reads + 1)} />}
        {commits.length > 0 && (
          <fieldset>
            <legend>Commit</legend>
            <div class="choices">
              {commits.map((c) => (
                <label key={c.sha}>
                  <input type="radio" name="commit" checked={c.sha === sha} onChange={() => pick(c.sha)} />
                  <CommitOf d={{ id: '', sha: c.sha, commit: c }} stacked />
                  {c.sha === running && <span class="pill good">current</span>}
                  <span class="num small" title={day(c.at)}>{ago(c.at, now.value)}</span>
                </label>
              ))}
            </div>
          </fieldset>
        )}
        <div class="choose-plan" aria-live="polite">
          {plan.value ? <><h3>Plan</h3><PlanFacts plan={plan.value} />{plan.value.previous.sha && <WrittenFiles app={app} />}</>
            : plan.problem ? <Refused problem={plan.problem} again={() => setPlans(plans + 1)} />
              : sha ? 'Planning…' : !found.problem && (ref || !selected) && 'Reading the repository…'}
        </div>
      </div>
    </Confirm>
  )
}

/** Deploys a commit of one's choice, once its plan is shown. It is submitted by its hash, so a push meanwhile changes nothing. */
export function Deploy({ app, running }: { app: AppSpec; running: string | undefined }): VNode | null {
  const [asked, setAsked] = useState(false)
  const allowed = useAllowed('app', app.name)
  if (!app.build || app.environment?.promote_from || !allowed?.includes('get-repository')) return null
  return (
    <>
      <button type="button" class="button primary" data-action="deploy" onClick={() => setAsked(true)}>Deploy…</button>
      {asked && <Choose app={app.name} running={running} close={() => setAsked(false)} />}
    </>
  )
}
