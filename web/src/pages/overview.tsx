import { useEffect, useMemo, useState } from 'preact/hooks'
import { terminal, type Deployment } from '../api/types'
import { textOf } from '../commits'
import { ago, bytes, clock, count, span, who } from '../format'
import { narrow } from '../narrow'
import { Ailing } from '../parts/ailing'
import { CommitOf } from '../parts/commit'
import { Feed } from '../parts/feed'
import { Flight } from '../parts/flight'
import { MachineBar } from '../parts/machines'
import { freshness } from '../parts/old'
import { Empty, Panel, Pending } from '../parts/panel'
import { Spark } from '../parts/spark'
import { outcomeOf, StandingBadge } from '../parts/standing'
import { RegionStrip } from '../parts/strip'
import { VirtualList } from '../parts/virtual'
import { Warnings } from '../parts/warnings'
import { Link, navigate } from '../route'
import { active, ailments, feed, list, loaded, loadProblem, now, rate, rates, regions, truncated } from '../store'

const maxInFlight = 12 // shown with large bars

function Numbers() {
  const flying = active.value
  const oldest = flying.length > 0 ? flying[flying.length - 1]! : null
  const dayAgo = new Date(now.value - 86_400_000).toISOString()
  const ended = list.value.filter((d) => terminal(d.phase) && (d.ended_at ?? '') > dayAgo)
  const partial = truncated.value && !list.value.some((d) => terminal(d.phase) && d.created_at <= dayAgo)
  const good = ended.filter((d) => outcomeOf(d) === 'succeeded').length
  const bad = ended.filter((d) => outcomeOf(d) === 'failed').length
  const r = rate.value
  const measured = (n: number, unit = ''): string => (['old', 'broken'].includes(freshness()) ? '–' : bytes(n) + unit)
  const waits = flying.filter((d) => d.phase === 'awaiting_approval').length
  const age = oldest ? Math.max(0, now.value - Date.parse(oldest.created_at)) : 0
  const budget = oldest ? Date.parse(oldest.deadline) - Date.parse(oldest.created_at) : 1
  return (
    <ul class="numbers" aria-label="Now">
      <li><span class="label">In flight</span><b class="num">{count(flying.length)}</b><span class="dim">{waits > 0 ? `${waits} awaiting approval` : flying.filter((d) => d.phase === 'queued').length + ' queued'}</span></li>
      <li class={oldest && age > budget * 0.8 ? 'warn' : ''}><span class="label">Oldest active</span><b class="num">{oldest ? clock(age) : '–'}</b><span class="dim">{oldest ? <Link to={`/deployments/${oldest.id}`}>{oldest.app}, deadline in {clock(Math.max(0, budget - age))}</Link> : 'none in progress'}</span></li>
      <li class="wide"><span class="label">Throughput now</span><b class="num">{measured(r.wan + r.cache + r.peer, '/s')}</b><span class="dim num">peers {measured(r.peer)} · caches {measured(r.cache)} · WAN {measured(r.wan)}</span><Spark values={rates.value.map((x) => x.total)} label="Throughput over the last minute" /></li>
      <li><span class="label">Finished in 24 h</span><b class="num">{count(ended.length)}{partial && '+'}</b><span class="dim num"><span class="good">✓ {count(good)}</span> · <span class={bad ? 'bad' : ''}>✕ {count(bad)}</span></span></li>
    </ul>
  )
}

function InFlight() {
  const flying = active.value
  return (
    <ul class="flights">
      {flying.slice(0, maxInFlight).map((d) => <Flight key={d.id} d={d} />)}
      {flying.length > maxInFlight && <li class="dim">and {count(flying.length - maxInFlight)} more, in the list below</li>}
    </ul>
  )
}

const filters = { all: () => true, active: (d: Deployment) => !terminal(d.phase), succeeded: (d: Deployment) => outcomeOf(d) === 'succeeded', failed: (d: Deployment) => outcomeOf(d) === 'failed', cancelled: (d: Deployment) => d.phase === 'cancelled' }
type Filter = keyof typeof filters

function Row({ d }: { d: Deployment }) {
  const total = Math.max(0, (d.ended_at ? Date.parse(d.ended_at) : now.value) - Date.parse(d.created_at)) // the page's clock ticks each second
  return (
    <>
      <span role="gridcell" class="c-phase"><StandingBadge d={d} /></span>
      <span role="gridcell" class="c-app"><Link to={`/deployments/${d.id}`}>{d.app}</Link></span>
      <span role="gridcell" class="c-sha"><CommitOf d={d} /></span>
      <span role="gridcell" class="c-machines"><MachineBar d={d} /></span>
      <span role="gridcell" class="c-took num">{total < 60_000 ? span(total) : clock(total)}</span>
      <span role="gridcell" class="c-actor dim" title={who(d.actor)}>{who(d.actor)}</span>
      <span role="gridcell" class="c-when num dim">{ago(d.created_at, now.value)}</span>
    </>
  )
}

function List() {
  const [text, setText] = useState('')
  const [filter, setFilter] = useState<Filter>('all')
  const want = text.trim().toLowerCase()
  const all = list.value
  const items = useMemo(() => all.filter((d) => filters[filter](d) && (want === '' || `${d.id} ${d.app} ${textOf(d)} ${d.actor} ${outcomeOf(d)}`.toLowerCase().includes(want))), [all, filter, want])
  return (
    <Panel
      title="Deployments"
      aside={
        <>
          <div class="tabs" role="group" aria-label="Show">
            {(Object.keys(filters) as Filter[]).map((f) => <button key={f} type="button" aria-pressed={f === filter} onClick={() => setFilter(f)}>{f}</button>)}
          </div>
          <input id="filter" type="search" aria-label="Filter by app, commit, digest, user or ID" placeholder="filter  /" value={text} onInput={(e) => setText(e.currentTarget.value)} />
          <span class="num dim" role="status">{loaded.value && count(items.length)}</span>
        </>
      }
    >
      {!loaded.value ? <Pending problem={loadProblem.value} /> : items.length === 0 ? (
        <Empty>{all.length === 0 ? <>Nothing has been deployed yet. Start with <code>starling app apply</code> and <code>starling deploy</code>.</> : 'No matching deployments.'}</Empty>
      ) : (
        <VirtualList items={items} rowHeight={narrow.value ? 82 : 36} label="Deployments" keyOf={(d) => d.id} open={(d) => navigate(`/deployments/${d.id}`)} row={(d) => <Row d={d} />} />
      )}
      {truncated.value && <Empty>Only active and recent deployments are listed. For older ones: <code>starling history APP</code></Empty>}
    </Panel>
  )
}

export function Overview() {
  useEffect(() => { document.title = 'Starling' }, [])
  return (
    <div class="page overview">
      <h1 class="hidden">Overview</h1>
      {loaded.value && <Numbers />}
      <Ailing of={ailments.value} />
      <Warnings />
      <Panel title="Regions" class="panel-bare"><RegionStrip regions={regions.value} active={active.value} /></Panel>
      {active.value.length + feed.value.length > 0 && (
        <div class="two">
          <div class="stack">{active.value.length > 0 && <Panel title="In flight"><InFlight /></Panel>}</div>
          <div class="stack">{feed.value.length > 0 && <Panel title="Events"><Feed /></Panel>}</div>
        </div>
      )}
      <List />
    </div>
  )
}
