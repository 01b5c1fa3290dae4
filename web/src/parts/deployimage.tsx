import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { useAllowed } from '../allowed'
import type { AppSpec } from '../api/types'
import { submit } from '../submit'
import { Confirm } from './dialog'

/** referenceOf completes a tag or a digest with the repository. A pasted reference stays as it is. */
export function referenceOf(repository: string, typed: string): string {
  if (typed.startsWith('sha256:')) return `${repository}@${typed}`
  return /[/:]/.test(typed) ? typed : `${repository}:${typed}`
}

function ChooseImage({ app, repository, close }: { app: string; repository: string; close(): void }): VNode {
  const [typed, setTyped] = useState('')
  const image = referenceOf(repository, typed.trim())
  return (
    <Confirm title={`Deploy ${app}`} confirm="Deploy" ready={typed.trim() !== ''} act={() => submit(app, { image })} close={close}>
      <p>A worker imports the image from <bdi class="mono">{repository}</bdi>.</p>
      <label class="field">Tag or digest<input value={typed} spellcheck={false} autocomplete="off" onInput={(e) => setTyped(e.currentTarget.value)} /></label>
    </Confirm>
  )
}

/** Deploys an image from the app's repository. */
export function DeployImage({ app }: { app: AppSpec }): VNode | null {
  const [asked, setAsked] = useState(false)
  const allowed = useAllowed('app', app.name)
  const repository = app.source.image
  // get-repository needs the same permission as a submission, which the list of an app's operations does not include.
  if (!repository || app.environment?.promote_from || !allowed?.includes('get-repository')) return null
  return (
    <>
      <button type="button" class="button primary" data-action="deploy-image" onClick={() => setAsked(true)}>Deploy image…</button>
      {asked && <ChooseImage app={app.name} repository={repository} close={() => setAsked(false)} />}
    </>
  )
}
