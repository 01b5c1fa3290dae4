const maxWaitMS = 120_000 // of one request's pauses, in all
const readWithinMS = 15_000 // until the head of an answer; a server looks for its leader for 10 s
const workWithinMS = 90_000 // the same for a change, and for a read that waits for a worker or for machines
const bodyWithinMS = 120_000

const slowRead = /\b(repository|commits|disk=true)\b/

/** pause waits so long, or until the signal. */
export function pause(ms: number, signal?: AbortSignal | null): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', end)
      resolve()
    }
    const timer = setTimeout(end, ms)
    signal?.addEventListener('abort', end)
  })
}

// timedFetch is fetch that gives up on a server that hangs. A stream's reader has its own limit.
async function timedFetch(path: string, init: RequestInit): Promise<Response> {
  if (new Headers(init.headers).get('Accept') === 'text/event-stream') return fetch(path, init)
  const ms = init.method || slowRead.test(path) ? workWithinMS : readWithinMS
  const late = new AbortController()
  const timer = setTimeout(() => late.abort(), ms)
  try {
    return await fetch(path, { ...init, signal: AbortSignal.any([late.signal, AbortSignal.timeout(ms + bodyWithinMS), ...(init.signal ? [init.signal] : [])]) })
  } finally {
    clearTimeout(timer)
  }
}

/** patientFetch is fetch that waits as a 429 says, after which nothing was done, and asks again. */
export async function patientFetch(path: string, init: RequestInit, leftMS = maxWaitMS): Promise<Response> {
  const res = await timedFetch(path, init)
  // Those who were refused together come back apart.
  const ms = 1000 * Math.max(1, Number(res.headers.get('Retry-After')) || 0) * (1 + Math.random() / 4)
  if (res.status !== 429 || ms > leftMS) return res
  await res.body?.cancel()
  await pause(ms, init.signal)
  return patientFetch(path, init, leftMS - ms)
}
