import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { useAllowed } from '../allowed'
import { post } from '../api/http'
import { terminal, type AppSpec, type Brought, type Deployment } from '../api/types'
import { count, day, digest } from '../format'
import { Link, navigate } from '../route'
import { put } from '../store'
import { useRead } from '../use'
import { CommitOf } from './commit'
import { referenceOf } from './deployimage'
import { Confirm } from './dialog'
import { Panel } from './panel'

interface BuildStatus extends Brought { state: string; ready_in: string[]; held: number; machines: number; expires_at?: string }

const listEveryMS = 5000

function ChooseBuild({ app, close }: { app: AppSpec; close(): void }): VNode {
  const repository = app.build ? undefined : app.source.image
  const [choice, choose] = useState({ text: repository ? '' : app.source.branch ?? 'HEAD', stage: false })
  const text = choice.text.trim()
  const submit = async (): Promise<void> => {
    const d = await post<Deployment>('/v1/builds', { app: app.name, stage: choice.stage, ...(repository ? { image: referenceOf(repository, text) } : { ref: text }) })
    put([d])
    navigate(`/deployments/${d.id}`)
  }
  return (
    <Confirm title={`Build ${app.name}`} confirm="Build" ready={text !== ''} act={submit} close={close}>
      <p>The app’s regions keep the result for a later deployment. Nothing is deployed now.</p>
      <label class="field">{repository ? 'Tag or digest' : 'Branch, tag or commit'}
        <input value={choice.text} spellcheck={false} autocomplete="off" onInput={(e) => choose({ ...choice, text: e.currentTarget.value })} />
      </label>
      <p><label><input type="checkbox" checked={choice.stage} onChange={(e) => choose({ ...choice, stage: e.currentTarget.checked })} /> Also stage it on the machines</label></p>
    </Confirm>
  )
}

/** Starts a build without a deployment. It needs the same permission as get-repository. */
export function Build({ app }: { app: AppSpec }): VNode | null {
  const [asked, setAsked] = useState(false)
  const allowed = useAllowed('app', app.name)
  if (!(app.build ?? app.source.image) || app.environment?.promote_from || !allowed?.includes('get-repository')) return null
  return (
    <>
      <button type="button" class="button" data-action="build" onClick={() => setAsked(true)}>Build…</button>
      {asked && <ChooseBuild app={app} close={() => setAsked(false)} />}
    </>
  )
}

/** An app's builds, and the regions where they are ready. */
export function Builds({ app, changes }: { app: string; changes: number }): VNode | null {
  const { value } = useRead<BuildStatus[]>(`/v1/apps/${app}/builds`, listEveryMS, changes)
  if (!value?.length) return null
  return (
    <Panel title="Builds">
      <table class="plain cards builds">
        <thead><tr><th scope="col">State</th><th scope="col">Commit</th><th scope="col">Ready in</th><th scope="col">Expires</th></tr></thead>
        <tbody>
          {value.map((b) => (
            <tr key={b.id}>
              <td><Link to={`/deployments/${b.id}`}>{b.state}</Link></td>
              <td class="what"><CommitOf d={b} stacked /></td>
              <td>{b.ready_in.join(', ') || '–'}{b.machines > 0 && <div class="small">on {count(b.held)} of {count(b.machines)} machines</div>}</td>
              <td class="num dim">{b.expires_at ? day(b.expires_at) : '–'}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Panel>
  )
}

/** Where a build's artifact is, and for how long. */
export function BuildResult({ d }: { d: Deployment }): VNode {
  const regions = d.regions.filter((r) => r.placed).map((r) => r.name)
  const expires = d.phase === 'cancelled' ? undefined : d.build_only?.expires_at
  return (
    <dl class="running">
      <div><dt>Build without a deployment</dt><dd class="mono">{d.artifact ? digest(d.artifact) : terminal(d.phase) ? 'no artifact' : 'no artifact yet'}</dd></div>
      {regions.length > 0 && <div><dt>Ready in</dt><dd>{regions.join(', ')}</dd></div>}
      {expires && d.build_only?.stage && <div><dt>Staged on</dt><dd class="num">{count(d.machines.staged)} of {count(d.machines.target)} machines</dd></div>}
      {expires && <div><dt>Expires unless deployed</dt><dd class="num">{day(expires)}</dd></div>}
    </dl>
  )
}
