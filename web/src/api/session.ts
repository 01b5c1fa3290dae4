import { signal } from '@preact/signals'

const key = 'starling.session'
const againAfterMS = 15_000 // while the provider is away and the secret still good

/** What a server gives for a sign-in or a renewal. */
export interface Session { secret: string; renewal?: string; expires_in: string }

interface Held extends Session { renewAt: number; expiresAt: number }

let held: Held | null = JSON.parse(sessionStorage.getItem(key) ?? 'null')
let renewing: Promise<void> | null = null

/** Why the last sign-in failed, or the last session ended. */
export const notice = signal('')

const unitMS: Record<string, number> = { h: 3_600_000, m: 60_000, s: 1000, ms: 1 }

/** keep holds a session for as long as this tab lives; null forgets it. */
export function keep(s: Session | null): void {
  if (!s) {
    held = null
    sessionStorage.removeItem(key)
    return
  }
  const life = [...s.expires_in.matchAll(/([\d.]+)(ms|h|m|s)/g)].reduce((sum, m) => sum + Number(m[1]) * unitMS[m[2]!]!, 0)
  held = { ...s, renewAt: Date.now() + (life * 2) / 3, expiresAt: Date.now() + life }
  sessionStorage.setItem(key, JSON.stringify(held))
}

export const session = (): Session | null => held

/** fresh renews the session if that is due, once for all requests: a provider may take each renewal only once. */
export async function fresh(renew: (renewal: string) => Promise<Session>): Promise<void> {
  const old = held
  if (!old?.renewal || Date.now() < old.renewAt) return
  renewing ??= renew(old.renewal).then(
    (s) => { if (held === old) keep(s) },
    (err: unknown) => {
      if (Date.now() >= old.expiresAt) throw err
      old.renewAt = Math.min(Date.now() + againAfterMS, old.expiresAt)
    },
  ).finally(() => { renewing = null })
  await renewing
}
