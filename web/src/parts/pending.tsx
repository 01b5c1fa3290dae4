import type { VNode } from 'preact'
import { useRead } from '../use'
import type { AppStatus } from './condition'
import { RollOut } from './rollout'

const maxNamed = 5

/** Names the applied settings that the running release lacks, and offers to roll them out. */
export function PendingSettings({ a, revision }: { a: AppStatus; revision: number }): VNode | null {
  const fields = useRead<string[]>(`/v1/apps/${a.name}/pending-settings`, 0, `${revision} ${a.release?.id}`).value
  if (!fields?.length) return null
  return (
    <div class="panel secrets-note" role="note" data-pending="settings">
      <span>
        <b><span class="warn" aria-hidden="true">▲</span> Settings are not rolled out:</b>{' '}
        <code>{fields.slice(0, maxNamed).join(', ')}</code>{fields.length > maxNamed && ` and ${fields.length - maxNamed} more`}
      </span>
      <RollOut a={a} label="Roll them out…" />
    </div>
  )
}
