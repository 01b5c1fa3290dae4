import { useEffect, useRef, useState } from 'preact/hooks'
import { get, Problem } from './api/http'
import { awayFor } from './api/outage'
import { awaitData, stopAwaiting } from './api/overdue'
import { pause } from './api/patient'
import type { Why } from './api/types'
import { refresh } from './store'

const againMS = 2000 // after a read that may go well next time
const slowMS = 10_000 // at least, between reads for a hidden tab, or without a leader

// What any server knows as it is now. Of all else, a leader's last answer says more than a server's copy.
const firstHand = /\/why$|^\/v1\/operator\/|^\/v1\/nodes\?role=(server|worker)/

// A server's own `why` says who leads, but has none of the leader's counts.
function keepCounts<T>(path: string, shown: T | null, read: T): T {
  if (!shown || !awayFor(path) || !path.endsWith('/why')) return read
  const { regions, traffic } = shown as T & Why
  return { ...read, regions, traffic }
}

/**
 * useRead reads a path now, whenever the store was read anew, and every so many milliseconds (0: no more). While the
 * server or the leader is away, the value is the last known one, and the header says so. A refusal removes the value.
 */
export function useRead<T>(path: string, everyMS: number, key: unknown = 0): { value: T | null; problem: Problem | null } {
  const [state, set] = useState<{ path: string; value: T | null; problem: Problem | null }>({ path, value: null, problem: null })
  const known = useRef('') // the path of which there is a value
  const renewed = refresh.value
  useEffect(() => () => stopAwaiting(known), [path])
  useEffect(() => {
    const stop = new AbortController()
    const once = async (): Promise<number> => { // returns the time until the next
      if (known.current === path && awayFor(path) && !firstHand.test(path)) return everyMS
      if (known.current === path) awaitData(known)
      try {
        const value = await get<T>(path, stop.signal)
        stop.signal.throwIfAborted()
        known.current = path
        stopAwaiting(known)
        set((s) => ({ path, value: keepCounts(path, s.path === path ? s.value : null, value), problem: null }))
        return everyMS
      } catch (err) {
        if (stop.signal.aborted) return 0
        const problem = err instanceof Problem ? err : new Problem(0, 'the response was interrupted')
        const told = problem.status === 0 || awayFor(path) !== '' // at the top of the page
        if (known.current === path && (told || problem.status === 429 || problem.status >= 500)) {
          if (!told) set((s) => ({ ...s, problem }))
          return Math.min(everyMS || againMS, slowMS)
        }
        known.current = ''
        stopAwaiting(known)
        set({ path, value: null, problem })
        return everyMS || (problem.status === 0 || problem.status > 501 ? againMS : 0)
      }
    }
    const read = async (): Promise<void> => {
      while (!stop.signal.aborted) {
        const ms = await once()
        if (ms <= 0) return
        await pause(document.hidden || awayFor(path) ? Math.max(ms, slowMS) : ms, stop.signal)
      }
    }
    void read()
    return () => stop.abort()
  }, [path, everyMS, renewed, key])
  return state.path === path ? state : { value: null, problem: null }
}
