import { computed, signal } from '@preact/signals'
import { get, needsToken, Problem, token } from './api/http'
import { awayFor, leaderless, leaderlessOf, orphans, outage } from './api/outage'
import { awaitData, stopAwaiting } from './api/overdue'
import { follow, position, standing } from './live'
import { path } from './route'
import { terminal, type Ailment, type AppSpec, type Change, type Deployment, type Leader, type Progress, type Region, type Self, type Warning } from './api/types'

/** What is shown of the feed of events: a change, or a mark where some were lost. */
export type FeedItem = { key: string; change: Change } | { key: string; gap: true; at: string }

const maxFeed = 200 // items
const maxSingles = 24 // deployments that are read at once
const maxChanged = 200 // deployments that are read one by one before the list is read instead
const maxCounted = 4096 // deployments whose last progress is kept, as many as a server keeps
const listLimit = 1000
const tickMS = 1000

export const self = signal<Self | null>(null)
export const regions = signal<Region[]>([])
export const deployments = signal<ReadonlyMap<string, Deployment>>(new Map())
/** What is not well now though its deployment went well; newer servers tell. */
export const ailments = signal<Ailment[]>([])
/** What an operator should see to. */
export const warnings = signal<Warning[]>([])
export const feed = signal<FeedItem[]>([])
export const gaps = signal(0)
export const now = signal(Date.now())
/** Whether the list of deployments has reached its limit, so that older finished ones may be missing. */
export const truncated = signal(false)
export const loaded = signal(false)
/** Why the deployments and regions are not loaded yet. */
export const loadProblem = signal<Problem | null>(null)
/** Why the last read of warnings and unhealthy apps failed. */
export const troublesProblem = signal<Problem | null>(null)
/** Grows whenever something outside of this store should be read again. */
export const refresh = signal(0)
/** The last changes of the deployment or app that a page shows, by its key. */
export const touched = signal<{ app?: string | undefined; deployment?: string | undefined; n: number }>({ n: 0 })

export const list = computed(() => [...deployments.value.values()].filter((d) => !d.build_only).sort((a, b) => (a.created_at < b.created_at ? 1 : a.created_at > b.created_at ? -1 : a.id < b.id ? 1 : -1)))
export const active = computed(() => list.value.filter((d) => !terminal(d.phase)))

/** Bytes moved per second at present, all deployments in flight together, by source. */
export interface Rate { wan: number; cache: number; peer: number; local: number }
export const rate = signal<Rate>({ wan: 0, cache: 0, peer: 0, local: 0 })
export const rates = signal<{ at: number; total: number }[]>([])

let stop = new AbortController()
const counted = new Map<string, Progress>() // the last progress of each active deployment

/** begin signs in with the present token, loads what there is and stays live. */
export async function begin(): Promise<void> {
  forget()
  needsToken.value = false
  stop = new AbortController()
  const mine = stop
  try {
    const [me, leader] = await Promise.all([get<Self>('/v1/acl/self', mine.signal), get<Leader>('/v1/status/leader', mine.signal)])
    self.value = me
    leaderless.value = leaderlessOf(leader)
  } catch (err) {
    if (mine.signal.aborted) return
    if (err instanceof Problem && err.status === 401) return // else the stream below tries until a server answers
    if (err instanceof Problem) loadProblem.value = err
  }
  follow({ change, gap, progress, refused: forget, opened: (resumed) => { if (!resumed || !loaded.value) void reload(); else refresh.value++ } }, mine.signal)
  void tick(mine.signal)
}

// forget stops all reading, and leaves nothing of what an earlier token showed.
function forget(): void {
  stop.abort()
  stopAwaiting(regions)
  stopAwaiting(deployments)
  standing.value = 'connecting'
  position.value = ''
  self.value = null
  loaded.value = false
  loadProblem.value = null
  troublesProblem.value = null
  deployments.value = new Map()
  counted.clear()
  leaderless.value = null
  orphans.value = new Map()
  homes = { apps: [], until: 0 }
  regions.value = []
  ailments.value = []
  warnings.value = []
  feed.value = []
  gaps.value = 0
}

token.subscribe((() => { let first = true; return () => { if (!first) void begin(); first = false } })())

outage.subscribe(() => { if (loaded.peek()) void reload() })
document.addEventListener('visibilitychange', () => { if (!document.hidden) refresh.value++ })
setInterval(() => { now.value = Date.now() }, tickMS)

async function tick(signal: AbortSignal): Promise<void> {
  for (let n = 0; !signal.aborted; n++) {
    await new Promise((r) => setTimeout(r, tickMS))
    if (document.hidden && n % 10 > 0) continue
    try {
      if (!self.value || needsToken.value) { // a server that replays its log refuses a good token for a while
        self.value = await get<Self>('/v1/acl/self', signal)
        needsToken.value = false
      }
      if (n % 5 === 0 && !signal.aborted) {
        awaitData(regions)
        await takeRegions(await get<Region[]>('/v1/regions', signal), signal)
        await readTroubles(signal)
        stopAwaiting(regions)
      }
      measure()
    } catch { /* the header says that the data is stale */ }
  }
}

const homesMSPerApp = 50 // until a list of all apps is read again
let homes: { apps: Pick<AppSpec, 'name' | 'home'>[]; until: number } = { apps: [], until: 0 }

// takeRegions shows the regions, and finds what is at home in those that are not heard.
async function takeRegions(all: Region[], signal: AbortSignal): Promise<void> {
  if (leaderless.value) { // only a leader counts machines and hears other regions
    regions.value = all.map((r) => {
      const known = regions.value.find((k) => k.name === r.name)
      return r.local ? { ...r, machines: known?.machines ?? -1, broken: known?.broken ?? 0, links: known?.links ?? [] } : known ?? r
    })
    return
  }
  regions.value = all
  const away = all.filter((r) => !r.local && !r.seen).map((r) => r.name)
  if (away.length === 0) homes = { apps: [], until: 0 }
  else if (performance.now() >= homes.until) {
    const read = await get<AppSpec[]>('/v1/apps', signal)
    homes = { apps: read.map(({ name, home }) => ({ name, home })), until: performance.now() + read.length * homesMSPerApp }
  }
  const { apps } = homes
  const found = new Map(apps.filter((a) => away.includes(a.home)).map((a) => [`apps/${a.name}`, a.home]))
  for (const d of deployments.value.values()) {
    const home = found.get(`apps/${d.app}`)
    if (home) found.set(`deployments/${d.id}`, home)
  }
  if (found.size + orphans.value.size > 0) orphans.value = found
}

async function readTroubles(signal: AbortSignal): Promise<void> {
  try {
    const [ill, warned] = await Promise.all([get<Ailment[]>('/v1/ailments', signal), get<Warning[]>('/v1/warnings', signal)])
    if (!leaderless.value) ailments.value = ill // other servers know of none
    warnings.value = warned
    troublesProblem.value = null
  } catch (err) {
    if (err instanceof Problem && err.status >= 500 && !leaderless.value) troublesProblem.value = err
    if (!(err instanceof Problem && err.status === 404)) throw err // a server of before has none to tell
  }
}

let reloading = 0 // the timer of the next attempt

/** The list of apps shows no finished deployments, so they are not loaded until another page is opened. */
let needsHistory = path.peek() !== '/apps'

path.subscribe((p) => {
  if (needsHistory || p === '/apps') return
  needsHistory = true
  loaded.value = false
  void reload()
})

export async function reload(): Promise<void> {
  const withHistory = needsHistory
  if (stop.signal.aborted) return
  if (loaded.peek()) awaitData(deployments)
  try {
    const [ds, rs] = await Promise.all([get<Deployment[]>(`/v1/deployments?${withHistory ? '' : 'active=true&'}limit=${listLimit}&brief=true`, stop.signal), get<Region[]>('/v1/regions', stop.signal)])
    const next = new Map(ds.map((d) => [d.id, lastKnown(withCounts(d))]))
    for (let page = ds; page.length === listLimit;) { // active deployments may be older than the newest page
      page = await get<Deployment[]>(`/v1/deployments?active=true&limit=${listLimit}&brief=true&before=${page[listLimit - 1]!.id}`, stop.signal)
      for (const d of page) next.set(d.id, lastKnown(withCounts(d)))
    }
    const shown = deployments.value.get(path.value.replace('/deployments/', ''))
    if (shown?.build_only) next.set(shown.id, shown) // the list has no builds
    if (withHistory !== needsHistory) return // another reload has started
    truncated.value = ds.length === listLimit
    deployments.value = next
    loaded.value = true
    loadProblem.value = null
    stopAwaiting(deployments)
    refresh.value++
    await takeRegions(rs, stop.signal)
  } catch (err) {
    if (stop.signal.aborted) return
    if (err instanceof Problem && err.status !== 401) loadProblem.value = err
    clearTimeout(reloading)
    reloading = setTimeout(() => void reload(), tickMS)
  }
}

function gap(): void {
  gaps.value++
  push({ key: `gap-${gaps.value}`, gap: true, at: new Date().toISOString() })
  void reload()
}

function push(item: FeedItem): void {
  feed.value = [item, ...feed.value].slice(0, maxFeed)
}

// progress shows how a deployment stands; what has changed of its record is read on its event.
function progress(p: Progress): void {
  if (p.ailments || ailments.value.some((a) => a.deployment === p.deployment)) {
    ailments.value = [...ailments.value.filter((a) => a.deployment !== p.deployment), ...(p.ailments ?? [])]
  }
  counted.delete(p.deployment)
  if (!terminal(p.phase)) counted.set(p.deployment, p)
  if (counted.size > maxCounted) counted.delete(counted.keys().next().value!)
  const d = deployments.value.get(p.deployment)
  if (!d || terminal(d.phase)) return
  const { phase, phase_at, wave, machines, bytes, ends_at = '' } = p
  put([{ ...d, phase, phase_at, wave, machines, bytes, ends_at, waits: p.waits ?? [], paused: p.paused ?? false, reason: p.reason ?? d.reason, worker: p.worker ?? d.worker ?? '' }])
}

// withCounts adds the last progress to a record. A list has old counts, a slow read may too, and the stream repeats nothing.
function withCounts(d: Deployment): Deployment {
  const p = counted.get(d.id)
  return p?.phase === d.phase ? { ...d, machines: p.machines, bytes: p.bytes, ends_at: p.ends_at ?? '', waits: p.waits ?? [] } : d
}

let pending = new Set<string>()

// change shows at once what the event itself says, and reads the rest a moment later, many changes at a time.
function change(e: Change): void {
  push({ key: `${e.index}.${e.n}`, change: e })
  touched.value = { app: e.app, deployment: e.deployment, n: touched.value.n + 1 }
  if (e.type.startsWith('region.')) homes.until = 0
  if (!e.deployment) {
    if (e.type.startsWith('region.') || e.type.startsWith('cell.') || e.type.startsWith('app.')) refresh.value++
    return
  }
  const d = deployments.value.get(e.deployment)
  if (d && e.phase && d.phase !== e.phase && !terminal(d.phase)) put([{ ...d, phase: e.phase, phase_at: e.at, reason: terminal(e.phase) ? (e.detail ?? '') : d.reason, ...(terminal(e.phase) ? { ended_at: e.at } : {}) }])
  if (pending.size === 0) setTimeout(() => { const ids = [...pending]; pending = new Set(); void readMany(ids) }, 60)
  pending.add(e.deployment)
}

async function readMany(ids: string[]): Promise<void> {
  if (ids.length > maxChanged) return reload()
  for (let i = 0; i < ids.length; i += maxSingles) {
    const got = await Promise.allSettled(ids.slice(i, i + maxSingles).map((id) => get<Deployment>(`/v1/deployments/${id}`, stop.signal)))
    put(got.flatMap((r) => (r.status === 'fulfilled' ? [withCounts(r.value)] : [])))
    if (got.some((r) => r.status === 'rejected' && !(r.reason instanceof Problem && [403, 404].includes(r.reason.status)))) return reload() // which tries until it succeeds
  }
}

// lastKnown prefers what is shown of an active deployment to a copy that no leader has filled in: only a leader counts machines and bytes.
function lastKnown(d: Deployment): Deployment {
  const shown = deployments.peek().get(d.id)
  return shown && !terminal(d.phase) && awayFor(`/deployments/${d.id}`) ? shown : d
}

/** put takes records in, newest last to come; one that had ended stays so. */
export function put(ds: Deployment[]): void {
  if (ds.length === 0) return
  const next = new Map(deployments.value)
  for (const d of ds) {
    const old = next.get(d.id)
    if (old && terminal(old.phase) && !terminal(d.phase)) continue
    next.set(d.id, lastKnown(d))
  }
  deployments.value = next
}

let last: { at: number; by: Map<string, Deployment['bytes']> } = { at: 0, by: new Map() }

// measure compares the bytes of what is in flight with those of the tick before.
function measure(): void {
  const at = performance.now()
  const by = new Map(active.value.slice(0, maxSingles).map((d) => [d.id, d.bytes]))
  const sum: Rate = { wan: 0, cache: 0, peer: 0, local: 0 }
  const seconds = (at - last.at) / 1000
  for (const [id, b] of by) {
    const was = last.by.get(id)
    if (!was || seconds <= 0) continue
    sum.wan += Math.max(0, b.wan - was.wan) / seconds
    sum.cache += Math.max(0, b.cache_out - was.cache_out) / seconds
    sum.peer += Math.max(0, b.peer - was.peer) / seconds
    sum.local += Math.max(0, b.local - was.local) / seconds
  }
  last = { at, by }
  rate.value = sum
  rates.value = [...rates.value.slice(-59), { at: Date.now(), total: sum.wan + sum.cache + sum.peer }]
}
