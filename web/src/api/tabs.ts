import { pause } from './patient'

const claimMS = 40 // in which a better claim is heard before any work begins
const askEveryMS = 1000
const maxUnanswered = 3 // questions, not seconds: timers of hidden tabs are late, their answers are not

/** A tab's claim to the work. The higher term wins, then the older tab. */
interface Claim { term: number; born: number; lot: number }

const order = (a: Claim, b: Claim): number => a.term - b.term || b.born - a.born || a.lot - b.lot

type Message<T> = 'ask' | { claim: Claim; news: T } | { claim: Claim; left: true }

export interface Work<T> {
  /** run does the work, in one tab at a time, and tells all tabs of it. */
  run(tell: (news: T) => void, stop: AbortSignal): Promise<void>
  /** standing is what a tab is told that asks, or has just come. */
  standing(): T
  /** hear takes news in. If it cannot, since it has missed some, this tab takes the work over. */
  hear(news: T): boolean
}

/**
 * share has one of all tabs that give the same name do a work, and another go on when that one is closed, frozen or
 * hangs. Web Locks would need a secure context, and a tab that hangs would keep its lock.
 */
export function share<T>(name: string, work: Work<T>, stop: AbortSignal): void {
  let awake: AbortController | null = null
  const wake = (): void => {
    if (awake || stop.aborted) return
    awake = new AbortController()
    takePart(name, work, awake.signal)
  }
  const rest = (): void => { awake?.abort(); awake = null }
  addEventListener('pagehide', rest, { signal: stop })
  addEventListener('pageshow', wake, { signal: stop })
  document.addEventListener('freeze', rest, { signal: stop })
  document.addEventListener('resume', wake, { signal: stop })
  stop.addEventListener('abort', rest)
  wake()
}

function takePart<T>(name: string, work: Work<T>, stop: AbortSignal): void {
  const tabs = new BroadcastChannel(name)
  const post = (m: Message<T>): void => tabs.postMessage(m)
  const me = { born: Date.now(), lot: Math.random() }
  let best: Claim = { ...me, term: -1 }
  let working: AbortController | null = null
  let unanswered = 0

  const claim = (): void => {
    best = { ...me, term: best.term + 1 }
    const { signal } = (working = new AbortController())
    const tell = (news: T): void => {
      if (signal.aborted) return
      post({ claim: best, news })
      work.hear(news)
    }
    post({ claim: best, news: work.standing() })
    void pause(claimMS).then(() => work.run(tell, signal))
  }
  tabs.onmessage = ({ data }: MessageEvent<Message<T>>) => {
    if (data === 'ask' || order(data.claim, best) < 0) {
      if (working) post({ claim: best, news: work.standing() })
      return
    }
    working?.abort()
    working = null
    best = data.claim
    unanswered = 0
    if ('left' in data || !work.hear(data.news)) claim()
  }
  const asking = setInterval(() => {
    if (working) return
    if (unanswered > maxUnanswered) claim()
    else if (unanswered++ > 0) post('ask')
  }, askEveryMS)
  stop.addEventListener('abort', () => {
    clearInterval(asking)
    if (working) post({ claim: best, left: true })
    working?.abort()
    tabs.close()
  })
  claim()
}
