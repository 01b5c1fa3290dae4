import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { useAllowed } from '../allowed'
import { open } from '../api/http'
import { ago, day, who } from '../format'
import { now } from '../store'
import { useRead } from '../use'
import type { AppStatus } from './condition'
import { Confirm } from './dialog'
import { Empty, Panel } from './panel'
import { RollOut } from './rollout'

interface Secret { name: string; version: number; set_at: string; actor?: string; named: boolean; pending?: boolean; missing?: boolean }

const everyMS = 10_000 // others set secrets too

/** The names of an app's secrets. Their values are given here, and never come back. */
export function Secrets({ app, revision, status }: { app: string; revision: number; status: AppStatus | undefined }): VNode | null {
  const [changes, setChanges] = useState(0)
  const [given, setGiven] = useState<{ name: string; missing?: boolean } | null>(null)
  const [gone, setGone] = useState<Secret | null>(null)
  const { value, problem } = useRead<Secret[]>(`/v1/apps/${app}/secrets?missing=true`, everyMS, [changes, revision, status?.release?.id].join())
  const able = useAllowed('app', app)?.includes('set-secret')
  if (problem?.status === 404) return null // the app was deleted
  return (
    <Panel title="Secrets" aside={able && <button type="button" class="button quiet" onClick={() => setGiven({ name: '' })}>Set a secret…</button>}>
      {!value?.length ? <Empty>{problem?.message ?? (value ? 'None. Declare secrets in the app file: secrets = ["NAME"].' : 'Loading…')}</Empty> : (
        <table class="plain cards secrets">
          <thead><tr><th scope="col">Name</th><th scope="col">Set</th><th scope="col">By</th><th scope="col"><span class="hidden">Change</span></th></tr></thead>
          <tbody>
            {value.map((s) => (
              <tr key={s.name}>
                <td class="mono what">{s.name}{!s.named && <span class="pill" title="Not declared in the app file, so no process receives it">unused</span>}{s.missing && <span class="pill bad">missing</span>}{s.pending && <span class="pill warn">not rolled out</span>}</td>
                {s.missing ? <td class="dim">never</td> : <td class="num dim" title={day(s.set_at)}>{ago(s.set_at, now.value)}</td>}
                <td class="dim">{who(s.actor ?? '')}</td>
                <td>{able && <>
                  <button type="button" class="button quiet" aria-label={`${s.missing ? 'Set' : 'Change'} ${s.name}`} onClick={() => setGiven(s)}>{s.missing ? 'Set…' : 'Change…'}</button>
                  {!s.named && <button type="button" class="button quiet" aria-label={`Delete ${s.name}`} onClick={() => setGone(s)}>Delete…</button>}
                </>}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {value?.some((s) => s.missing) && <p class="secrets-note bad">Deployments are refused until the missing secrets are set.</p>}
      {status && value?.some((s) => s.pending) && <div class="secrets-note"><span>The running release does not have the newest values.</span><RollOut a={status} label="Roll out…" /></div>}
      {given && <Give app={app} name={given.name} missing={given.missing ?? false} close={() => setGiven(null)} done={() => setChanges((n) => n + 1)} />}
      {gone && (
        <Confirm title={`Delete ${gone.name}?`} confirm="Delete" danger close={() => setGone(null)}
          act={async () => { await open(`/v1/apps/${app}/secrets/${encodeURIComponent(gone.name)}`, { method: 'DELETE' }); setChanges((n) => n + 1) }}>
          <p>Its value is deleted permanently.</p>
        </Confirm>
      )}
    </Panel>
  )
}

function Give({ app, name: known, missing, close, done }: { app: string; name: string; missing: boolean; close(): void; done(): void }): VNode {
  const [name, setName] = useState(known)
  const [value, setValue] = useState('')
  return (
    <Confirm title={known ? `${missing ? 'Set' : 'Change'} ${known}` : 'Set a secret'} confirm="Set" close={close}
      act={async () => { await open(`/v1/apps/${app}/secrets/${encodeURIComponent(name)}`, { method: 'PUT', body: value }); done() }}>
      {!known && <label class="field">Name<input required value={name} spellcheck={false} autocomplete="off" onInput={(e) => setName(e.currentTarget.value)} /></label>}
      <label class="field">Value<textarea class="mono veiled" required rows={3} value={value} spellcheck={false} autocomplete="off" onInput={(e) => setValue(e.currentTarget.value)} /></label>
      <p class="dim">Later deployments use it. It cannot be displayed again.</p>
    </Confirm>
  )
}
