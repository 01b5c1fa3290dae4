import { useEffect } from 'preact/hooks'
import { needsToken } from './api/http'
import { awayFor } from './api/outage'
import { signOut } from './api/signin'
import { onKey } from './keys'
import { position, retryAt, standing } from './live'
import { AppPage } from './pages/app'
import { AppsPage } from './pages/apps'
import { ClusterPage } from './pages/cluster'
import { DeploymentPage } from './pages/deployment'
import { Overview } from './pages/overview'
import { Old } from './parts/old'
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

/** Whether what is shown is live, in shape, colour and words. */
function LiveMark() {
  const s = standing.value === 'live' && awayFor(path.value) ? 'old' : standing.value
  const waits = retryAt.value > 0 ? Math.max(0, Math.ceil((retryAt.value - now.value) / 1000)) : 0
  const text = s === 'live' ? 'live' : s === 'old' ? 'stale: no leader' : s === 'connecting' ? 'connecting' : waits > 0 ? `reconnecting in ${waits} s` : 'reconnecting'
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
  if (!me) return null
  return (
    <span class="who">
      <span title={me.tokens ? `signed in as ${me.name}` : 'this server runs without tokens'}>{me.name} <span class="role">{me.role}</span></span>
      {me.tokens && <button type="button" class="button quiet" onClick={() => void signOut()}>Sign out</button>}
    </span>
  )
}

function Page() {
  const p = path.value
  if (needsToken.value && !self.value) return <SignIn />
  const [, kind, name] = p.split('/')
  if (kind === 'deployments' && name) return <DeploymentPage id={decodeURIComponent(name)} key={name} />
  if (kind === 'apps' && name) return <AppPage name={decodeURIComponent(name)} key={name} />
  if (kind === 'apps') return <AppsPage />
  if (kind === 'cluster') return <ClusterPage />
  if (!kind) return <Overview />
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
          <Link to="/" current={p === '/'}>Overview{active.value.length > 0 && <span class="pill num">{active.value.length}</span>}</Link>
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
