import { signal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { get } from './api/http'
import type { Brought, Commit } from './api/types'

const maxAsked = 100 // deployments in one request
const maxKnown = 5000
const gatherMS = 150 // rows that only scroll by are not asked about
const firstRetryMS = 2000
const lastRetryMS = 300_000

const known = signal<ReadonlyMap<string, Commit>>(new Map())

/** What is on the screen without its subject. */
const wanted = new Set<{ id: string; dueAt: number; pauseMS: number }>()
let asking = false

export function learn(commits: Commit[]): void {
  if (commits.length > 0) known.value = new Map([...known.peek(), ...commits.map((c) => [c.sha, c] as const)].slice(-maxKnown))
}

/** commitOf returns a deployment's commit as far as it is known, and asks nobody. */
export function commitOf(d: Brought): Commit | undefined {
  const { sha } = d
  return sha ? d.commit ?? d.commits?.commits?.find((c) => sha.startsWith(c.sha)) ?? known.value.get(sha) : undefined
}

async function ask(): Promise<void> {
  asking = true
  while (wanted.size > 0) {
    await new Promise((r) => setTimeout(r, gatherMS))
    const due = [...wanted].filter((w) => w.dueAt <= Date.now()).slice(0, maxAsked)
    if (due.length === 0 || document.hidden) continue
    try {
      learn(await get<Commit[]>(`/v1/commits?deployments=${[...new Set(due.map((w) => w.id))].join(',')}`))
    } catch { /* the hash stands alone until the next try */ }
    for (const w of due) {
      w.dueAt = Date.now() + w.pauseMS
      w.pauseMS = Math.min(2 * w.pauseMS, lastRetryMS)
    }
  }
  asking = false
}

/** useCommit is commitOf, and has the server find what no build has recorded: all of a screen in one request. */
export function useCommit(d: Brought): Commit | undefined {
  const commit = commitOf(d)
  const id = d.sha && !commit ? d.id : ''
  useEffect(() => {
    if (!id) return
    const want = { id, dueAt: Date.now() + gatherMS, pauseMS: firstRetryMS }
    wanted.add(want)
    if (!asking) void ask()
    return () => { wanted.delete(want) }
  }, [id])
  return commit
}

/** textOf is what a filter finds a deployment's commit by. */
export function textOf(d: Brought | undefined): string {
  const c = d && commitOf(d)
  return [d?.sha, d?.ref, d?.branch, d?.image, d?.image_digest, d?.artifact, c?.subject, c?.author].join(' ')
}
