import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { count } from '../format'

const keepURLMS = 60_000 // for the browser to begin the download

/** A log as a file. */
export interface LogFile { name: string; read: () => Promise<Blob> }

async function save(file: LogFile): Promise<void> {
  const href = URL.createObjectURL(await file.read())
  Object.assign(document.createElement('a'), { href, download: file.name }).click()
  setTimeout(() => URL.revokeObjectURL(href), keepURLMS)
}

/** The search field and the download button of a log. */
export function LogTools({ search, setSearch, found, file }: { search: string; setSearch: (text: string) => void; found: number; file: LogFile }): VNode {
  const [problem, setProblem] = useState('')
  const download = (): void => {
    setProblem('')
    save(file).catch((err: unknown) => setProblem(`The download failed: ${err instanceof Error ? err.message : String(err)}`))
  }
  return (
    <div class="log-tools">
      <input type="search" aria-label="Search the log" placeholder="search" spellcheck={false} value={search} onInput={(e) => setSearch(e.currentTarget.value)} />
      <span class="small" aria-live="polite">{problem || (search && `${count(found)} line${found === 1 ? '' : 's'}`)}</span>
      <button type="button" class="button quiet" onClick={download}>Download</button>
    </div>
  )
}
