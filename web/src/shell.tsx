import { useEffect } from 'preact/hooks'
import { needsToken } from './api/http'
import { signOut } from './api/signin'
import { onKey } from './keys'
import { position, retryAt } from './live'
import { AppPage } from './pages/app'
import { AppsPage } from './pages/apps'
import { ClusterPage } from './pages/cluster'
import { DeploymentPage } from './pages/deployment'
import { Overview } from './pages/overview'
import { freshness, Old, type Freshness } from './parts/old'
import { SignIn } from './parts/signin'
import { Link, path } from './route'
import { active, gaps, now, regions, self } from './store'

function Logo() {
  return (
    <svg viewBox="0 0 32 32" class="logo" aria-hidden="true">
      <path d="M2 7c6 0 10 2.5 14 8 2-4.5 6.5-7.5 14-8-4 2.5-6.5 5-7.5 8.5C21 20.5 18.5 24 14 26c1.5-3 1.700-5.5 1-8C12.5 12.5 8 9 2 7z" />
    </svg>
  )
}

const freshnessText: Record<Freshness, string> = {
  live: 'live', connecting: 'connecting', out: 'signed out', old: 'stale: no leader', overdue: 'stale', partly: 'partly stale', broken: 'stale: reconnecting',
}

/** Whether what is shown is live, in shape, colour and words. */
function LiveMark() {
  const s = freshness()
  const waits = retryAt.value > 0 ? Math.max(0, Math.ceil((retryAt.value - now.value) / 1000)) : 0
  const text = freshnessText[s] + (s === 'broken' && waits > 0 ? ` in ${waits} s` : '')
  return (
    <span class={`live live-${s}`} role="status" data-standing={s} title={`last event: ${position.value || 'none yet'}`}>
      <i aria-hidden="true" />
      {text}
      {gaps.value > 0 && <span class="gapmark" title="Some events were missed while disconnected; the page has reloaded its data">{gaps.value} gap{gaps.value > 1 ? 's' : ''}</span>}
    </span>
  )
}

function Who() {
  const me = self.value
  if (!me || needsToken.value) return null
  return (
    <span class="who">
      <span class="who-name" title={me.tokens ? `signed in as ${me.name}` : 'this server runs without tokens'}>{me.name}</span> <span class="role">{me.role}</span>
      {me.tokens && <button type="button" class="button quiet" onClick={() => void signOut()}>Sign out</button>}
    </span>
  )
}

function Page() {
  const p = path.value
  if (needsToken.value) return <SignIn />
  const [, kind, name] = /^\/(\w+)\/([\w-]+)(?:\/|$)/.exec(p) ?? [] // no name needs escapes, and pages put it into paths of the API
  if (kind === 'deployments') return <DeploymentPage id={name} key={name} />
  if (kind === 'apps') return <AppPage name={name} key={name} />
  if (p === '/apps') return <AppsPage />
  if (p === '/cluster') return <ClusterPage />
  if (p === '/') return <Overview />
  return <div class="page"><h1>Page not found: {p}</h1><p><Link to="/">Go to the overview</Link></p></div>
}

export function Shell() {
  useEffect(() => {
    addEventListener('keydown', onKey)
    return () => removeEventListener('keydown', onKey)
  }, [])
  const p = path.value
  const here = regions.value.find((r) => r.local)?.name ?? self.value?.region ?? ''
  return (
    <>
      <a class="skip" href="#main">Skip to content</a>
      <header class="top">
        <Link to="/" class="brand"><Logo /><span>Starling</span></Link>
        <nav aria-label="Pages">
          <Link to="/" current={p === '/'}>Overview{!needsToken.value && active.value.length > 0 && <span class="pill num">{active.value.length}</span>}</Link>
          <Link to="/apps" current={p === '/apps'}>Apps</Link>
          <Link to="/cluster" current={p === '/cluster'}>Cluster{here && <span class="pill">{here}</span>}</Link>
        </nav>
        <div class="top-right">
          <LiveMark />
          <Who />
        </div>
      </header>
      <Old />
      <main id="main" tabIndex={-1}><Page /></main>
    </>
  )
}
