const maxWaitMS = 120_000 // of one request, in all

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

/** patientFetch is fetch that waits as a 429 says, after which nothing was done, and asks again. */
export async function patientFetch(path: string, init: RequestInit, leftMS = maxWaitMS): Promise<Response> {
  const res = await fetch(path, init)
  // Those who were refused together come back apart.
  const ms = 1000 * Math.max(1, Number(res.headers.get('Retry-After')) || 0) * (1 + Math.random() / 4)
  if (res.status !== 429 || ms > leftMS) return res
  await res.body?.cancel()
  await pause(ms, init.signal)
  return patientFetch(path, init, leftMS - ms)
}
