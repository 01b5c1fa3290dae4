import { useEffect, useRef, useState } from 'preact/hooks'
import { get, Problem } from './api/http'
import { awayFor } from './api/outage'
import { pause } from './api/patient'
import { refresh } from './store'

const againMS = 2000 // after a read that may go well next time
const slowMS = 10_000 // at least, between reads for a hidden tab, or without a leader

// What any server knows as it is now. Of all else, a leader's last answer says more than a server's copy.
const firstHand = /\/why$|^\/v1\/operator\/|^\/v1\/nodes\?role=(server|worker)/

/**
 * useRead reads a path now, whenever the store was read anew, and every so many milliseconds (0: no more). While the
 * server or the leader is away, the value is the last known one.
 */
export function useRead<T>(path: string, everyMS: number, key: unknown = 0): { value: T | null; problem: Problem | null } {
  const [state, set] = useState<{ path: string; value: T | null; problem: Problem | null }>({ path, value: null, problem: null })
  const known = useRef('') // the path of which there is a value
  const renewed = refresh.value
  useEffect(() => {
    const stop = new AbortController()
    const once = async (): Promise<number> => { // returns the time until the next
      if (known.current === path && awayFor(path) && !firstHand.test(path)) return everyMS
      try {
        const value = await get<T>(path, stop.signal)
        stop.signal.throwIfAborted()
        known.current = path
        set({ path, value, problem: null })
        return everyMS
      } catch (err) {
        if (stop.signal.aborted) return 0
        const problem = err instanceof Problem ? err : new Problem(0, 'the response was interrupted')
        const told = problem.status === 0 || awayFor(path) !== '' // at the top of the page
        if (known.current !== path) {
          known.current = ''
          set({ path, value: null, problem })
        } else if (!told) set((s) => ({ ...s, problem }))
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
