import type { ComponentChildren } from 'preact'
import { useId } from 'preact/hooks'
import type { Problem } from '../api/http'

export function Panel({ title, aside, children, class: extra = '' }: { title: string; aside?: ComponentChildren; children: ComponentChildren; class?: string }) {
  const id = useId()
  return (
    <section class={`panel ${extra}`} aria-labelledby={id}>
      <header class="panel-head">
        <h2 id={id}>{title}</h2>
        {aside && <div class="panel-aside">{aside}</div>}
      </header>
      {children}
    </section>
  )
}

/** Pending replaces data that is still loading, or has failed to load. */
export function Pending({ problem }: { problem: Problem | null }) {
  return <Empty>{problem ? <><b class="bad">Could not load:</b> {problem.message}</> : 'Loading…'}</Empty>
}

export function Empty({ children }: { children: ComponentChildren }) {
  return <p class="empty">{children}</p>
}
