import { computed, signal } from '@preact/signals'
import type { Leader } from './types'

/** The server's own region is without a leader, since a time in milliseconds since 1970; 0: the server does not know it. */
export interface Leaderless { region: string; since: number }

export const leaderless = signal<Leaderless | null>(null)

export const leaderlessOf = (l: Leader): Leaderless | null => (l.name ? null : { region: l.region, since: l.silent_ms ? Date.now() - l.silent_ms : 0 })

/** What is at home in another region that is not heard, as apps/NAME and deployments/ID, with that region. */
export const orphans = signal<ReadonlyMap<string, string>>(new Map())

/** The regions without a leader that matter to some read. */
export const outage = computed(() => leaderless.value?.region ?? [...new Set(orphans.value.values())].sort().join(', '))

/** awayFor returns the region whose leader a path of the API or of the page would wait for in vain, or ''. */
export function awayFor(path: string): string {
  return leaderless.value?.region ?? orphans.value.get(/^(?:\/v1)?\/(\w+\/[^/?]+)/.exec(path)?.[1] ?? '') ?? ''
}
