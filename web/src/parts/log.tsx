import { useEffect, useRef, useState } from 'preact/hooks'
import { open, Problem } from '../api/http'
import { outage } from '../api/outage'
import { LogTools, type LogFile } from './logtools'

export const keepBytes = 512 * 1024 // of a log's end
const pollMS = 700
const nearEnd = 40 // px

/** Matches what precedes a line's own text: in an app's output the machine, and the time. */
const prefixPattern = /^(\S+ \| )?\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ /

/** Removes terminal codes. A line that carriage returns rewrote keeps its prefix and its last state. */
function plain(text: string): string {
  return text.replace(/\x1b\[[0-9;]*[A-Za-z]/g, '').split('\n').map((line) => {
    const prefix = prefixPattern.exec(line)?.[0] ?? ''
    return prefix + (line.slice(prefix.length).split('\r').findLast(Boolean) ?? '')
  }).join('\n')
}

/** A text that grows. It stays at the end unless one scrolls up. */
export function LogText({ text, empty, file }: { text: string; empty: string; file: LogFile }) {
  const [search, setSearch] = useState('')
  const lines = plain(text).split('\n').filter((line) => line.toLowerCase().includes(search.toLowerCase()))
  const box = useRef<HTMLPreElement>(null)
  const atEnd = useRef(true)
  useEffect(() => {
    const el = box.current
    if (el && atEnd.current) el.scrollTop = el.scrollHeight
  }, [text, search])
  return (
    <>
      <LogTools search={search} setSearch={setSearch} found={lines.length} file={file} />
      <pre class="log" ref={box} tabIndex={0} role="log" aria-label="Log" aria-live="off" onScroll={(e) => { const el = e.currentTarget; atEnd.current = el.scrollHeight - el.scrollTop - el.clientHeight < nearEnd }}>
        {lines.join('\n') || (text && search ? 'no line matches' : empty)}
      </pre>
    </>
  )
}

/** wholeLog reads all that a deployment has logged so far. */
async function wholeLog(id: string): Promise<Blob> {
  for (let all = new Blob(); ;) {
    const part = await (await open(`/v1/deployments/${id}/logs?timestamps=true&offset=${all.size}`)).blob()
    if (part.size === 0) return all
    all = new Blob([all, part])
  }
}

/** The build's log, live while it is being written. */
export function Log({ id, growing }: { id: string; growing: boolean }) {
  const [text, setText] = useState('')
  const [cut, setCut] = useState(false)
  const [problem, setProblem] = useState('')
  const [loaded, setLoaded] = useState(false)
  const more = useRef(growing)
  more.current = growing
  useEffect(() => {
    const stop = new AbortController()
    const read = async (): Promise<void> => {
      let offset = 0
      const decoder = new TextDecoder()
      while (!stop.signal.aborted) {
        const last = !more.current // what is read after the end is the end
        try {
          const part = new Uint8Array(await (await open(`/v1/deployments/${id}/logs?timestamps=true&offset=${offset}`, { signal: stop.signal })).arrayBuffer())
          setProblem('')
          setLoaded(true)
          if (part.length > 0) {
            offset += part.length
            const piece = decoder.decode(part, { stream: true })
            const anew = offset === part.length
            setText((t) => { const all = anew ? piece : t + piece; if (all.length > keepBytes) setCut(true); return all.slice(-keepBytes) })
          } else if (last) return
        } catch (err) {
          if (stop.signal.aborted) return
          if (!last && err instanceof Problem && err.status === 404) setLoaded(true) // the build has not written yet
          else setProblem(err instanceof Problem ? err.message : String(err))
          if (last && err instanceof Problem && err.status === 404) return
        }
        await new Promise((r) => setTimeout(r, pollMS))
      }
    }
    void read()
    return () => stop.abort()
  }, [id, growing, outage.value])
  const empty = growing ? 'no output yet…' : 'this build produced no output'
  return (
    <>
      {cut && <p class="empty">Only the end of the log is shown and searched. The download has all of it.</p>}
      <LogText text={text} empty={problem || (loaded ? empty : 'Loading…')} file={{ name: `${id}.log`, read: () => wholeLog(id) }} />
    </>
  )
}
