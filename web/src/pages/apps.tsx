import { signal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import type { Problem } from '../api/http'
import { textOf } from '../commits'
import { age, ago, count, day, who } from '../format'
import { narrow } from '../narrow'
import { Divergence, restText, upToDateText } from '../parts/census'
import { CommitOf } from '../parts/commit'
import { Condition, machinesText, statusEveryMS, Unheard, type AppStatus, type AppStatusList } from '../parts/condition'
import { Empty } from '../parts/panel'
import { StandingBadge } from '../parts/standing'
import { VirtualList } from '../parts/virtual'
import { Link, navigate } from '../route'
import { now } from '../store'
import { useRead } from '../use'

const maxRegions = 3 // that a row names
const pageSize = 100

/** The server sorts the apps into these groups, and lists first what needs somebody. */
const filters = ['all', 'unhealthy', 'attention', 'waiting', 'deploying', 'failed']

function Where({ a }: { a: AppStatus }): VNode {
  if (a.census && a.census.wanted < a.census.total && a.condition !== 'ailing') {
    return (
      <span role="gridcell" class="a-where" title={a.census.problems?.join('\n')}>
        <span class="num">{upToDateText(a.census)}</span>
        <span class="sub">{restText(a.census)}</span>
      </span>
    )
  }
  const ill = a.regions.filter((r) => r.ailing || r.machines === 0).map((r) => r.name)
  const names = a.regions.length > maxRegions ? `${a.regions.length} regions` : a.regions.map((r) => r.name).join(', ')
  return (
    <span role="gridcell" class="a-where" title={a.regions.map((r) => `${r.name}: ${machinesText([r])}`).join('\n')}>
      {a.regions.length > 0 && <>
        <span class="num">{machinesText(a.regions)}</span>
        <span class="sub">{names}{ill.length > 0 && ill.length < a.regions.length && <span class="bad"> ✕ {ill.join(', ')}</span>}</span>
      </>}
    </span>
  )
}

function Row({ a }: { a: AppStatus }): VNode {
  const { release } = a
  const next = a.next ?? a.failed
  return (
    <>
      <span role="gridcell" class="a-name"><Link to={`/apps/${a.name}`} title={a.name}>{a.name}</Link>{a.environment && <span class="sub">{a.environment.name}</span>}</span>
      <span role="gridcell" class="a-condition"><Condition a={a} /></span>
      <Where a={a} />
      <span role="gridcell" class="a-runs">{release && <CommitOf d={release} stacked={!narrow.value} />}</span>
      <span role="gridcell" class="a-since">{release && <><span class="num" title={day(release.phase_at)}>{ago(release.phase_at, now.value)}</span>{release.actor && <span class="sub">by {who(release.actor)}</span>}</>}</span>
      <span role="gridcell" class="a-next">
        {next && (
          <Link to={`/deployments/${next.id}`}>
            <span>
              <StandingBadge d={next} />
              <span class="sub num"> {(a.next ? age : ago)(next.phase_at, now.value)}{a.behind ? `, ${count(a.behind)} more queued` : ''}</span>
            </span>
            <CommitOf d={next} />
          </Link>
        )}
      </span>
    </>
  )
}

/** It stays while one looks at an app and comes back. */
const chosen = signal({ text: '', filter: 'all', offset: 0 })

/** Whether the apps need several pages. The server then also searches and filters them. */
const paged = signal(false)

interface Shown { value: AppStatusList | null; problem: Problem | null; items: AppStatus[]; total(filter: string): number }

function useApps(): Shown {
  const { text, filter, offset } = chosen.value
  const query = paged.value ? `&${new URLSearchParams({ search: text, show: filter, offset: `${offset}` })}` : ''
  const read = useRead<AppStatusList>(`/v1/status/apps?page_size=${pageSize}${query}`, statusEveryMS)
  const last = useRef<AppStatusList | null>(null) // stays while the next page loads
  const value = last.current = read.value ?? (read.problem ? null : last.current)
  const totals = value?.totals
  const many = (totals?.all ?? 0) > pageSize
  const beyondEnd = offset > 0 && read.value?.apps.length === 0
  useEffect(() => { if (many) paged.value = true }, [many])
  useEffect(() => { if (beyondEnd) chosen.value = { ...chosen.value, offset: 0 } }, [beyondEnd])
  if (totals && (many || paged.value)) return { ...read, value, items: value.apps, total: (name) => totals[name] ?? 0 }
  const want = text.trim().toLowerCase()
  const found = (value?.apps ?? []).filter((a) => !want || [a.name, a.environment?.name, textOf(a.release), textOf(a.next), a.release?.actor, ...a.regions.map((r) => r.name)].join(' ').toLowerCase().includes(want))
  const inGroup = (name: string): AppStatus[] => found.filter((a) => name === 'all' || a.groups?.includes(name))
  return { ...read, value, items: inGroup(filter), total: (name) => inGroup(name).length }
}

function Pager({ total }: { total: number }): VNode {
  const { offset } = chosen.value
  const end = Math.min(total, offset + pageSize)
  return (
    <nav class="pager" aria-label="Pages">
      <span class="num dim" role="status">{count(offset + 1)}–{count(end)} of {count(total)}</span>
      <button type="button" class="button" disabled={offset === 0} onClick={() => { chosen.value = { ...chosen.value, offset: offset - pageSize } }}>Previous</button>
      <button type="button" class="button" disabled={end === total} onClick={() => { chosen.value = { ...chosen.value, offset: end } }}>Next</button>
    </nav>
  )
}

export function AppsPage(): VNode {
  const { value, problem, items, total } = useApps()
  const { text, filter, offset } = chosen.value
  useEffect(() => { document.title = 'Apps – Starling' }, [])
  return (
    <div class="page apps">
      <header class="title">
        <h1>Apps</h1>
        <div class="panel-aside">
          <div class="tabs" role="group" aria-label="Show">
            {filters.map((name) => <button key={name} type="button" aria-pressed={name === filter} onClick={() => { chosen.value = { text, filter: name, offset: 0 } }}>{name} <b class="num">{value ? count(total(name)) : '–'}</b></button>)}
          </div>
          <input id="filter" type="search" aria-label="Filter by app, commit, user or region" placeholder="filter  /" value={text} onInput={(e) => { chosen.value = { text: e.currentTarget.value, filter, offset: 0 } }} />
        </div>
      </header>
      <Unheard regions={value?.unheard ?? []} />
      {value?.deleted?.map((a) => <Divergence key={a.name} a={a} title={`Deleted app ${a.name}`} />)}
      {!value && problem ? <p class="problem" role="alert"><b>{problem.message}</b><span>{problem.hint}</span></p> : (
        <div class="panel">
          {items.length === 0 ? <Empty>{!value ? 'Loading…' : value.apps.length === 0 && !paged.value ? <>There are no apps yet. Start with <code>starling app apply</code>.</> : 'No matching apps.'}</Empty> : <>
            <div class="grid-head" aria-hidden="true"><span>App</span><span>Status</span><span>Machines</span><span>Release</span><span>Deployed</span><span>Next</span></div>
            <VirtualList key={offset} items={items} rowHeight={narrow.value ? 104 : 56} label="Apps" keyOf={(a) => a.name} open={(a) => navigate(`/apps/${a.name}`)} row={(a) => <Row a={a} />} />
            {total(filter) > items.length && <Pager total={total(filter)} />}
          </>}
        </div>
      )}
    </div>
  )
}
