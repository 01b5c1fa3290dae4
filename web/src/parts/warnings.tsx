import type { VNode } from 'preact'
import { count } from '../format'
import { troublesProblem, warnings } from '../store'
import { Panel, Pending } from './panel'

const shown = 12

// Servers put commands and settings between backticks.
export const withCode = (text: string): (string | VNode)[] => text.split('`').map((part, i) => (i % 2 === 1 ? <code key={part}>{part}</code> : part))

/** What an operator should see to, in all regions; nothing while all is well. */
export function Warnings(): VNode | null {
  const all = warnings.value
  if (all.length === 0 && !troublesProblem.value) return null
  return (
    <Panel title="Warnings" class="warnings">
      {troublesProblem.value && <Pending problem={troublesProblem.value} />}
      <ul class="samples" aria-live="polite">
        {all.slice(0, shown).map((w) => (
          <li key={`${w.region} ${w.subject} ${w.text}`} data-kind={w.kind}>
            <b><span class="warn" aria-hidden="true">▲</span> {w.region}: {w.text}</b>
            <div class="dim">{withCode(w.hint)}</div>
          </li>
        ))}
        {all.length > shown && <li class="dim">and {count(all.length - shown)} more: <code>starling status --full</code></li>}
      </ul>
    </Panel>
  )
}
