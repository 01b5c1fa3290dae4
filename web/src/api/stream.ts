import { open } from './http'
import { pause } from './patient'
import { EventParser, type ServerEvent } from './sse'

// A stream that says nothing for so long is dead: servers speak every 2 s on that of events, and every 15 s on others.
const silentMS = { events: 8000, output: 40_000 }
const turnMS = 250 // that a stream is read which cannot stay open
const restMS = 1000 // at least, between two such turns
const hiddenRestMS = 4000

// Over HTTP/1.1 a browser opens six connections to a server, for all its tabs. So many streams of each kind stay open.
const places = { events: 2, output: 1 }

const multiplexed = /^h[23]/.test((performance.getEntriesByType('navigation')[0] as PerformanceNavigationTiming | undefined)?.nextHopProtocol ?? '')

export interface Reading {
  kind: keyof typeof places
  path: string
  after: string // the id to go on from; '': none
  /** take gets what has come, at first nothing, and the id to go on from. */
  take(events: ServerEvent[], last: string): void
}

/**
 * readStream reads server-sent events until the server ends them, and throws if they break. Where other tabs have all
 * places, it reads what there is, leaves the connection to them, and goes on after a rest.
 */
export async function readStream(r: Reading, stop: AbortSignal): Promise<void> {
  for (let after = r.after; ; await pause((document.hidden ? hiddenRestMS : restMS) * (1 + Math.random()), stop)) {
    const over = new AbortController()
    const signal = AbortSignal.any([stop, over.signal])
    let yielded = false
    const giveWay = (): void => { yielded = true; over.abort() }
    let watchdog = setTimeout(() => over.abort(), silentMS[r.kind])
    document.addEventListener('freeze', giveWay, { signal })
    try {
      const res = await open(r.path, { headers: { Accept: 'text/event-stream', ...(after && { 'Last-Event-ID': after }) }, signal })
      if (!multiplexed) takePlace(r.kind, () => setTimeout(giveWay, turnMS), signal)
      const reader = res.body!.pipeThrough(new TextDecoderStream()).getReader()
      const parser = new EventParser()
      for (let text: string | undefined = ''; text !== undefined; text = (await reader.read()).value) {
        stop.throwIfAborted()
        clearTimeout(watchdog)
        watchdog = setTimeout(() => over.abort(), silentMS[r.kind])
        const events = parser.push(text)
        after = parser.last || after
        r.take(events, after)
      }
      return
    } catch (err) {
      if (!yielded || stop.aborted) throw err
    } finally {
      clearTimeout(watchdog)
      over.abort()
    }
  }
}

// takePlace asks the streams of all tabs which are open, and answers later ones. They tell each other nothing else.
function takePlace(kind: Reading['kind'], full: () => void, until: AbortSignal): void {
  until.throwIfAborted()
  const others = new BroadcastChannel(`starling.places.${kind}`)
  const me = Math.random()
  let taken = 0
  others.onmessage = ({ data }: MessageEvent<{ asks?: number; answers?: number }>) => {
    if (data.asks !== undefined) others.postMessage({ answers: data.asks })
    else if (data.answers === me && ++taken === places[kind]) {
      others.close()
      full()
    }
  }
  others.postMessage({ asks: me })
  until.addEventListener('abort', () => others.close())
}
