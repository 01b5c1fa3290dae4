import { effect, signal } from '@preact/signals'
import { keyInUse } from './once'
import { awayFor } from './outage'
import { patientFetch } from './patient'
import { fresh, keep, notice, session, type Session } from './session'
import type { Leader } from './types'

const tokenKey = 'starling.token'
const staleWithin = '300ms' // that a server without a leader may ask others for their part

/** The bearer token in use; it lives as long as this tab. */
export const token = signal(sessionStorage.getItem(tokenKey) ?? '')

export function setToken(secret: string): void {
  if (secret !== session()?.secret) keep(null)
  token.value = secret
  if (secret) sessionStorage.setItem(tokenKey, secret)
  else sessionStorage.removeItem(tokenKey)
}

const secretInUse = (): string => session()?.secret ?? token.value

/** True while the server asks for a token, or for a better one. */
export const needsToken = signal(false)

/** A problem document (RFC 9457), or what stands for one where no server answered. */
export class Problem extends Error {
  constructor(readonly status: number, detail: string, readonly hint = '', readonly kind = '') {
    super(detail)
  }
}

async function problemOf(res: Response): Promise<Problem> {
  try {
    const p = await res.json()
    return new Problem(res.status, p.detail ?? res.statusText, p.hint, p.kind)
  } catch {
    return new Problem(res.status, res.statusText || `status ${res.status}`)
  }
}

/** open sends a request and returns the answer once its head is here; it throws a Problem. */
export async function open(path: string, init: RequestInit = {}): Promise<Response> {
  await fresh(renew)
  const headers = new Headers(init.headers)
  const secret = secretInUse()
  // No token has a character that a header cannot hold, so the server refuses it like any other wrong one.
  if (secret) headers.set('Authorization', `Bearer ${secret.replace(/[^ -~]/g, '?')}`)
  if (init.method === 'POST' && keyInUse()) headers.set('Idempotency-Key', keyInUse())
  try {
    const reads = (init.method ?? 'GET') === 'GET' && headers.get('Accept') !== 'text/event-stream'
    return await (reads ? read : send)(path, { ...init, headers })
  } catch (err) {
    if (err instanceof Problem && err.status === 401) {
      if (secret && await starting()) throw new Problem(0, 'this server has just started and is waiting for a leader', 'the page will update automatically')
      if (secret === secretInUse()) { // else it has been replaced meanwhile
        if (session()) endSession(err)
        needsToken.value = true
      }
    }
    throw err
  }
}

// starting reports whether the server has never heard a leader: until then it may not know a good token.
async function starting(): Promise<boolean> {
  const leader: Leader = await (await send('/v1/status/leader', {})).json()
  return !leader.name && !leader.silent_ms
}

// read asks the leader, and as soon as it is known that there is none, for the server's own copy.
async function read(path: string, init: RequestInit): Promise<Response> {
  const inVain = new AbortController()
  const unwatch = effect(() => { if (awayFor(path)) inVain.abort() })
  try {
    return await send(path, { ...init, signal: init.signal ? AbortSignal.any([init.signal, inVain.signal]) : inVain.signal })
  } catch (err) {
    if (!inVain.signal.aborted) throw err
  } finally {
    unwatch()
  }
  const url = new URL(path, location.origin)
  url.searchParams.set('stale', 'true')
  const headers = new Headers(init.headers)
  headers.set('X-Starling-Timeout', staleWithin)
  try {
    return await send(url.href, { ...init, headers })
  } catch (err) {
    throw err instanceof Problem && err.status === 503 ? new Problem(503, 'Unavailable without a leader.', '', err.kind) : err
  }
}

async function renew(renewal: string): Promise<Session> {
  try {
    return await exchange<Session>('/v1/sessions', { renewal })
  } catch (err) {
    if (err instanceof Problem && err.status === 403 && session()) endSession(err)
    throw err
  }
}

function endSession(why: Problem): void {
  notice.value = `You were signed out: ${why.message}`
  setToken('')
}

/** exchange posts without a token. */
export async function exchange<T>(path: string, body: unknown): Promise<T> {
  const res = await send(path, { method: 'POST', body: JSON.stringify(body), headers: { 'Content-Type': 'application/json' } })
  return res.status === 204 ? (undefined as T) : res.json()
}

/** send is open without the token in use. */
export async function send(path: string, init: RequestInit): Promise<Response> {
  let res: Response
  try {
    res = await patientFetch(path, { ...init, cache: 'no-store' })
  } catch (err) {
    if (init.signal?.aborted) throw err
    throw new Problem(0, 'this server is unreachable', 'is it running? the page will update automatically')
  }
  if (res.ok) return res
  throw await problemOf(res)
}

export async function get<T>(path: string, signal?: AbortSignal): Promise<T> {
  return (await open(path, { signal: signal ?? null })).json()
}

export async function post<T>(path: string, body?: unknown): Promise<T> {
  const init: RequestInit = { method: 'POST' }
  if (body !== undefined) {
    init.body = JSON.stringify(body)
    init.headers = { 'Content-Type': 'application/json' }
  }
  const res = await open(path, init)
  return res.status === 204 ? (undefined as T) : res.json()
}
