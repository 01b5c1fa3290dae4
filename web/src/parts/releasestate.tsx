import type { VNode } from 'preact'
import type { Judged } from '../api/types'

const looks = { trial: ['warn', 'on trial'], proven: ['good', 'proven'], rejected: ['bad', 'rejected'] }

/** The state of a release. A stop has none, and older servers send none. */
export function ReleaseState({ state }: Judged): VNode | null {
  if (!state) return null
  const [tone, text] = looks[state] ?? ['', state]
  return <span class={`pill release-state ${tone}`}>{text}</span>
}

/** Why a release was rejected, without the app's output, which follows on further lines. */
export function Rejection({ of }: { of: Judged }): VNode | null {
  if (of.state !== 'rejected' || !of.rejection) return null
  return <div class="sub rejection" title={of.rejection}>Rejected: {of.rejection.split('\n')[0]}</div>
}
