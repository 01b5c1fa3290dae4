import { signal } from '@preact/signals'

const withinMS = 8000 // that new data may take, in all its attempts, before what is shown counts as stale

const timers = new Map<object, number>()
const late = signal<ReadonlySet<object>>(new Set())

/** overdue reports whether some part of the page shows data that it has been trying to renew for too long. */
export const overdue = (): boolean => late.value.size > 0

/** awaitData notes that a reader wants newer data than it shows. A further attempt does not restart its time. */
export function awaitData(reader: object): void {
  if (!timers.has(reader)) timers.set(reader, setTimeout(() => { late.value = new Set([...late.value, reader]) }, withinMS))
}

/** stopAwaiting notes that a reader has its data, or no longer shows any. */
export function stopAwaiting(reader: object): void {
  clearTimeout(timers.get(reader))
  timers.delete(reader)
  if (late.peek().has(reader)) late.value = new Set([...late.peek()].filter((r) => r !== reader))
}
