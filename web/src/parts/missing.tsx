import type { VNode } from 'preact'
import type { Problem } from '../api/http'
import { Empty } from './panel'

/** What stands in place of a page until its subject is read, or if it cannot be. */
export function Missing({ name, problem }: { name: string; problem: Problem | null }): VNode {
  return (
    <div class="page">
      <h1 class={problem ? '' : 'hidden'}>{name}</h1>
      {problem ? <p class="problem" role="alert"><b>{problem.message}</b><span>{problem.hint}</span></p> : <Empty>Loading…</Empty>}
    </div>
  )
}
