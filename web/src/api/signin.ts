import { path } from '../route'
import { exchange, Problem, send, setToken } from './http'
import { keep, notice, session, type Session } from './session'

const key = 'starling.sign-in'
const returnPath = '/signed-in'
const redirect = `${location.origin}/ui${returnPath}`

interface Begun { url: string; state: string; verifier: string; from: string }

const why = (err: unknown): string => (err instanceof Error ? err.message : String(err))

/** leave sends the browser to the identity provider. */
export async function leave(): Promise<void> {
  try {
    const begun = await exchange<Begun>('/v1/sign-in/browser', { redirect_uri: redirect })
    sessionStorage.setItem(key, JSON.stringify({ ...begun, from: path.value }))
    location.assign(begun.url)
  } catch (err) {
    notice.value = `Could not start sign-in: ${why(err)}`
  }
}

/** comeBack finishes a sign-in if the provider has just sent the browser here, and goes on where it began. */
export async function comeBack(): Promise<void> {
  if (path.value !== returnPath) return
  const told = new URLSearchParams(location.search)
  const begun: Begun | null = JSON.parse(sessionStorage.getItem(key) ?? 'null')
  sessionStorage.removeItem(key)
  path.value = begun?.from ?? '/'
  history.replaceState(null, '', `/ui${path.value}`)
  try {
    if (!begun || begun.state !== told.get('state')) throw new Error('it was not started in this tab')
    if (told.has('error')) throw new Error(`the identity provider returned an error: ${told.get('error_description') ?? told.get('error')}`)
    const s = await exchange<Session>('/v1/sessions', { code: told.get('code'), verifier: begun.verifier, redirect_uri: redirect })
    await send('/v1/regions', { headers: { Authorization: `Bearer ${s.secret}` } }) // whom no rule names is told so, not shown an empty fleet
    keep(s)
    setToken(s.secret)
  } catch (err) {
    notice.value = `Sign-in failed: ${why(err)}`
  }
}

/** signOut forgets the token in use, and has the servers end it if it is a session's. */
export async function signOut(): Promise<void> {
  const s = session()
  notice.value = ''
  setToken('')
  try {
    if (s) await exchange('/v1/sessions/end', { secret: s.renewal ?? s.secret })
  } catch (err) {
    if (!(err instanceof Problem && err.status === 403)) notice.value = `This tab is signed out, but the servers did not revoke the session: ${why(err)}`
  }
}
