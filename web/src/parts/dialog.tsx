import type { ComponentChildren } from 'preact'
import { useEffect, useId, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { Problem } from '../api/http'
import { newKey, withKey } from '../api/once'

const unanswered = [0, 502, 504] // no answer, or only a proxy's
const unknownOutcome = new Problem(0, 'The server did not answer, so this may or may not have been done.', 'You can safely try again in this dialog.')

interface Props { title: string; children: ComponentChildren; confirm: string; danger?: boolean; ready?: boolean; act(): Promise<void>; close(): void }

/**
 * A question that must be answered before anything happens. Escape answers no. Only its own button answers yes, which
 * never has the focus at first: the Enter or the click that opened the question may come twice.
 */
export function Confirm({ title, children, confirm, danger = false, ready = true, act, close }: Props) {
  const box = useRef<HTMLDialogElement>(null)
  const [busy, setBusy] = useState(false)
  const [problem, setProblem] = useState<Problem | null>(null)
  const [key] = useState(newKey)
  const id = useId()
  const no = useRef<HTMLButtonElement>(null)
  useLayoutEffect(() => {
    const dialog = box.current!
    dialog.showModal()
    const first = dialog.querySelector<HTMLElement>(':is(input, textarea, select):enabled') ?? no.current
    first?.focus()
    return () => dialog.close() // gives the focus back
  }, [])
  useEffect(() => { if (problem) no.current?.focus() }, [problem]) // buttons lose it while they are disabled
  const go = async (): Promise<void> => {
    setBusy(true)
    setProblem(null)
    try {
      await withKey(key, act)
      close()
    } catch (err) {
      setProblem(err instanceof Problem && !unanswered.includes(err.status) ? err : unknownOutcome)
      setBusy(false)
    }
  }
  return (
    <dialog ref={box} aria-labelledby={id} onClose={() => { if (box.current) close() }} onCancel={(e) => { if (busy) e.preventDefault() }}>
      <form method="dialog" onSubmit={(e) => { e.preventDefault(); void go() }} onKeyDown={(e) => { if (e.key === 'Enter' && (e.target as HTMLElement).matches('input, select')) e.preventDefault() }}>
        <h2 id={id}>{title}</h2>
        <div class="dialog-text">{children}</div>
        {problem && <p class="problem" role="alert"><b>{problem.message}</b>{problem.hint && <span>{problem.hint}</span>}</p>}
        <div class="dialog-buttons">
          <button ref={no} type="button" class="button" onClick={close} disabled={busy}>Dismiss</button>
          <button type="submit" class={`button ${danger ? 'danger' : 'primary'}`} disabled={busy || !ready} onClick={(e) => { if (e.detail > 1) e.preventDefault() }}>{confirm}</button>
        </div>
      </form>
    </dialog>
  )
}
