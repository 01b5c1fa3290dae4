import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { useAllowed } from '../allowed'
import { post } from '../api/http'
import { terminal, type Deployment, type Metric, type MetricVerdict } from '../api/types'
import { who } from '../format'
import { put } from '../store'
import '../style/metrics.css'
import { Confirm } from './dialog'
import { Panel } from './panel'
import { steps } from './waves'

const states: Record<MetricVerdict['state'], [tone: string, word: string]> = {
  measuring: ['dim', '… measuring'], good: ['good', '✓ passing'], breached: ['bad', '! breached'], unknown: ['warn', '? unknown'],
  passed: ['good', '✓ passed'], failed: ['bad', '✕ failed'], skipped: ['dim', '– skipped'],
}

function bounds(m: Metric): string {
  const old = (sign: string): string => ` × previous${m.margin ? ` ${sign} ${m.margin}` : ''}`
  const all = [['≥', m.min, ''], ['≤', m.max, ''], ['≥', m.min_ratio, old('−')], ['≤', m.max_ratio, old('+')]] as const
  return all.flatMap(([sign, n, of]) => (n === undefined ? [] : `${sign} ${n}${of}`)).join(' and ')
}

/** suspect reports whether traffic has pointed to harm without showing it, and no later wave has decided that. */
export function suspect(d: Deployment): boolean {
  const telling = d.verdicts?.filter((v) => v.metric === 'traffic' && (v.cause === 'suspect' || v.state === 'passed' || v.state === 'failed'))
  return telling?.at(-1)?.cause === 'suspect'
}

/** metricTrouble says what is wrong with a metric of the wave under way, if anything is. */
export function metricTrouble(d: Deployment): [tone: string, word: string] | undefined {
  const first = (state: string): MetricVerdict | undefined => d.verdicts?.find((v) => v.wave === d.wave && v.state === state)
  const breached = first('breached'), unknown = first('unknown')
  if (breached) return ['bad', `Metric ${breached.metric} is out of bounds`]
  if (suspect(d)) return ['warn', 'May be worse than the previous release']
  return unknown && ['warn', `Metric ${unknown.metric} is inconclusive`]
}

function Ignore({ d }: { d: Deployment }): VNode | null {
  const [asked, ask] = useState(false)
  const [reason, setReason] = useState('')
  if (!useAllowed('deployment', d.id)?.includes('resume-deployment')) return null
  return (
    <>
      <button type="button" class="button danger-quiet" onClick={() => ask(true)}>Ignore metrics…</button>
      {asked && (
        <Confirm title="Skip canary analysis?" confirm="Ignore metrics" danger close={() => ask(false)}
          act={async () => { put([await post<Deployment>(`/v1/deployments/${d.id}/resume`, { ignore_metrics: reason })]) }}>
          <p>Canary analysis is skipped for this wave and all later ones{d.paused && ', and the rollout resumes'}. Your name and reason are recorded.</p>
          <label class="field">Reason<input required value={reason} autocomplete="off" onInput={(e) => setReason(e.currentTarget.value)} /></label>
        </Confirm>
      )}
    </>
  )
}

function Row({ d, v }: { d: Deployment; v: MetricVerdict }): VNode {
  const step = steps(d).find((s) => s.index === v.wave)
  const [tone, word] = terminal(d.phase) && v.state === 'measuring' ? ['dim', '– not measured'] : states[v.state]
  return (
    <li data-state={v.state}>
      <span class="num dim">wave {(v.wave % d.spec.deploy.strategy.waves.length) + 1}{step?.regions && ` in ${step.regions}`}</span>
      <b class={tone}>{word}</b>
      <span class="num">{v.reason}</span>
    </li>
  )
}

/** What each metric demands, and what it has said of each wave. */
export function Metrics({ d }: { d: Deployment }): VNode | null {
  const metrics = Object.entries(d.spec.deploy.strategy.metric ?? {})
  const { traffic } = d.spec.deploy.strategy
  const verdicts = (name: string): VNode => <ol>{d.verdicts?.filter((v) => v.metric === name).map((v) => <Row key={v.wave} d={d} v={v} />)}</ol>
  const over = terminal(d.phase)
  if ((metrics.length === 0 && !traffic) || (over && !d.verdicts && !d.ignore_metrics)) return null
  return (
    <Panel title="Metrics" class="metrics" aside={!over && !d.ignore_metrics && <Ignore d={d} />}>
      {d.ignore_metrics && <p class="metric warn">Ignored by {who(d.ignore_metrics.by)}: {d.ignore_metrics.reason}</p>}
      {traffic && (
        <div class="metric">
          <p><b>traffic</b> <span class="dim">errors and latency, compared with the previous release; with too little traffic a wave {traffic.low_traffic}s</span></p>
          {verdicts('traffic')}
        </div>
      )}
      {metrics.map(([name, m]) => (
        <div key={name} class="metric">
          <details>
            <summary><b>{name}</b> <span class="dim num">{bounds(m)}, over {m.window.replace(/m0s$/, 'm')}</span></summary>
            <pre>{m.query}</pre>
          </details>
          {verdicts(name)}
        </div>
      ))}
    </Panel>
  )
}
