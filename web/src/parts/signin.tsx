import { useEffect, useState } from 'preact/hooks'
import { get, needsToken, setToken, token } from '../api/http'
import { notice } from '../api/session'
import { leave } from '../api/signin'
import { begin } from '../store'

const maxTokenLength = 8192 // a server would refuse a much longer header without saying that the token is wrong

/** Offers the company's identity provider, and asks for a token, which stays in this tab. */
export function SignIn() {
  const [text, setText] = useState('')
  const [issuer, setIssuer] = useState('')
  useEffect(() => {
    get<{ issuer?: string }>('/v1/sign-in').then((offer) => setIssuer(offer.issuer ?? ''), () => setIssuer('')) // a server of before has tokens only
  }, [])
  const refused = token.value !== ''
  return (
    <form class="signin panel" onSubmit={(e) => { e.preventDefault(); if (text.trim() === token.value) void begin(); else setToken(text.trim()) }}>
      <h1>Sign in</h1>
      {notice.value && <p class="problem" role="alert">{notice.value}</p>}
      {issuer && <button class="button primary" type="button" onClick={() => void leave()}>Sign in with {new URL(issuer).host}</button>}
      <p>{issuer ? 'Or use a token.' : 'This server requires a token.'} It is kept in this tab only, and sent to this server only.</p>
      <label for="token">Token</label>
      <input id="token" type="password" maxLength={maxTokenLength} autocomplete="off" spellcheck={false} placeholder="st_…" value={text} onInput={(e) => setText(e.currentTarget.value)} autofocus />
      {refused && needsToken.value && <p class="problem" role="alert">That token is invalid, expired or revoked.</p>}
      <button class={issuer ? 'button' : 'button primary'} type="submit" disabled={!text.trim()}>Sign in</button>
      <p class="dim">An operator can create one: <code>starling acl token create</code></p>
    </form>
  )
}
