import { signal } from '@preact/signals'
import type { Change, Leader, Progress } from './api/types'
import { get, Problem, token } from './api/http'
import { leaderless, leaderlessOf, type Leaderless } from './api/outage'
import { pause } from './api/patient'
import type { ServerEvent } from './api/sse'
import { readStream } from './api/stream'
import { share } from './api/tabs'

export type Standing = 'connecting' | 'live' | 'broken'

/** How the stream of events stands, for the header. */
export const standing = signal<Standing>('connecting')
/** Where the stream is: the id of the last event that was taken in. */
export const position = signal('')
/** When the stream will be tried again, in milliseconds since 1970; 0: it is not waiting. */
export const retryAt = signal(0)

const firstRetryMS = 250
const lastRetryMS = 5_000
const maxRefusals = 6 // of the token in a row: a server that replays its log knows it only after a while

export interface Listener {
  change(e: Change): void
  progress(p: Progress): void
  gap(): void // some changes were lost: read everything anew
  opened(resumed: boolean): void
  refused(): void // the token is no good any more
}

/** What the tab that holds the stream tells all: how it stands, and the events between two positions. */
interface News { standing: Standing; retryAt: number; leaderless: Leaderless | null; from: string; to: string; events: ServerEvent[] }

const present = (): News => ({ standing: standing.value, retryAt: retryAt.value, leaderless: leaderless.value, from: position.value, to: position.value, events: [] })

// before compares two positions, INDEX.N@REGION.
function before(a: string, b: string): boolean {
  const [x, y] = [a, b].map((p) => p.split(/[.@]/, 2).map(Number))
  return (x[0] - y[0] || x[1] - y[1]) < 0
}

/** follow tells of each event once, until the signal says otherwise. All tabs with the same token share one stream. */
export function follow(listener: Listener, stop: AbortSignal): void {
  let told = '0.0' // the last change: a tab that takes the stream over may be behind this one
  let resumed = false
  const take = (e: ServerEvent): void => {
    if (e.name === 'progress') listener.progress(JSON.parse(e.data) as Progress)
    else if (e.name === 'gap') {
      told = '0.0'
      listener.gap()
    } else if (e.name === 'message' && before(told, e.id)) {
      told = e.id
      listener.change(JSON.parse(e.data) as Change)
    }
  }
  const hear = (news: News): boolean => {
    if (news.standing === 'connecting') return true
    if (position.value && news.from && before(position.value, news.from)) return false
    const opened = news.standing === 'live' && standing.value !== 'live'
    standing.value = news.standing
    retryAt.value = news.retryAt
    if (news.leaderless?.since !== leaderless.value?.since) leaderless.value = news.leaderless
    if (opened) listener.opened(resumed)
    resumed ||= opened
    news.events.forEach(take)
    position.value = news.to || position.value
    return true
  }
  standing.value = 'connecting'
  const run = async (tell: (news: News) => void, until: AbortSignal): Promise<void> => {
    await hold(tell, until)
    if (!until.aborted) listener.refused()
  }
  // Channels cannot be listed: only who has the token finds this one. The number changes with News.
  share(`starling.events.1 ${token.value}`, { run, hear, standing: present }, stop)
}

// hold keeps the stream open, resuming it exactly where it broke, until the signal or until the token is refused.
async function hold(tell: (news: News) => void, stop: AbortSignal): Promise<void> {
  let refusals = 0
  for (let wait = firstRetryMS; !stop.aborted; wait = Math.min(wait * 2, lastRetryMS)) {
    const began = Date.now()
    try {
      await readStream({
        kind: 'events', path: '/v1/events?progress=true&leader=true',
        after: position.value || `${(await get<Leader>('/v1/status/leader', stop)).index}.0`,
        take: (events, to) => {
          refusals = 0
          const leader = events.findLast((e) => e.name === 'leader')
          tell({ ...present(), standing: 'live', retryAt: 0, from: position.value || to, to, events, ...(leader && { leaderless: leaderlessOf(JSON.parse(leader.data) as Leader) }) })
        },
      }, stop)
    } catch (err) {
      if (stop.aborted || (err instanceof Problem && err.status === 401 && ++refusals >= maxRefusals)) return
    }
    if (Date.now() - began > 10_000) wait = firstRetryMS
    const ms = wait * (0.75 + Math.random() / 2)
    tell({ ...present(), standing: 'broken', retryAt: Date.now() + ms })
    await pause(ms, stop)
  }
}
