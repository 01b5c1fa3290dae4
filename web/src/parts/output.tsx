import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { Problem } from '../api/http'
import { readStream } from '../api/stream'
import { keepBytes, LogText } from './log'
import { Panel } from './panel'

const retryMS = 2000

interface Piece { region?: string; machine?: string; text?: string; note?: string; machines?: number }

/** What an app prints, live, from the moment that somebody wants to see it: its machines are asked for it. */
export function Output({ app }: { app: string }): VNode {
  const [shown, setShown] = useState(false)
  const [machine, setMachine] = useState('')
  return (
    <Panel title="Output" aside={<>
      {shown && <input type="search" aria-label="Filter by machine" placeholder="all machines" spellcheck={false} onChange={(e) => setMachine(e.currentTarget.value.trim())} />}
      <button type="button" class="button quiet" aria-expanded={shown} onClick={() => setShown(!shown)}>{shown ? 'Hide' : 'Follow'}</button>
    </>}>
      {shown && <Followed key={machine} app={app} machine={machine} />}
    </Panel>
  )
}

function Followed({ app, machine }: { app: string; machine: string }): VNode {
  const [text, setText] = useState('')
  const [problem, setProblem] = useState('')
  const [loaded, setLoaded] = useState(false)
  useEffect(() => {
    const stop = new AbortController()
    let last = '' // where to go on after a break
    let several = false
    let partial = '' // the machine whose line has not ended
    const noted = new Map<string, string | undefined>() // a stream that is resumed repeats its notes
    const add = (p: Piece): void => {
      if (p.machines) { several = p.machines > 1; return }
      const about = p.machine ?? p.note ?? ''
      if (p.note && noted.get(about) === p.note) return
      noted.set(about, p.note)
      let more = p.note ? `— ${p.machine ? `${p.machine}: ` : ''}${p.note}\n` : p.text ?? ''
      const begun = partial !== '' && partial !== p.machine
      if (several && p.text) more = more.replace(/^(?=[^])/gm, `${p.machine} | `).slice(partial === p.machine ? p.machine!.length + 3 : 0)
      partial = more.endsWith('\n') ? '' : p.machine ?? ''
      setText((t) => (t + (begun ? '\n' : '') + more).slice(-keepBytes))
    }
    const follow = async (): Promise<void> => {
      while (!stop.signal.aborted) {
        try {
          await readStream({
            kind: 'output', path: `/v1/apps/${app}/logs?follow=true&tail=100&timestamps=true${machine ? `&machine=${encodeURIComponent(machine)}` : ''}`, after: last,
            take: (events, id) => {
              setProblem('')
              setLoaded(true)
              for (const e of events) if (e.name !== 'end') add(JSON.parse(e.data) as Piece)
              last = id
            },
          }, stop.signal)
        } catch (err) {
          if (stop.signal.aborted) return
          setProblem(err instanceof Problem ? err.message : String(err))
          if (err instanceof Problem && err.status >= 400 && err.status < 500) return
        }
        await new Promise((r) => setTimeout(r, retryMS))
      }
    }
    void follow()
    return () => stop.abort()
  }, [app, machine])
  return (
    <>
      {problem && <p class="problem" role="alert">{problem}</p>}
      <LogText text={text} empty={problem ? '' : loaded ? 'no output yet…' : 'Loading…'} file={{ name: `${app}.log`, read: () => Promise.resolve(new Blob([text])) }} />
    </>
  )
}
