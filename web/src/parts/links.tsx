import type { VNode } from 'preact'
import type { RegionLink } from '../api/types'
import { bitRate, bytes, count } from '../format'
import { Panel } from './panel'

const columns = ['Link', 'Throughput', 'Round trip', 'Loss', 'Connections', 'Received', 'State']

/** Links shows the measurements between regions, or nothing if there are none. */
export function Links({ links }: { links: RegionLink[] }): VNode | null {
  if (links.length === 0) return null
  return (
    <Panel title="Links between regions" aside={<span class="dim">current or last transfer</span>}>
      <div class="scroll links" tabIndex={0}>
        <table class="plain">
          <thead><tr>{columns.map((c) => <th key={c} scope="col">{c}</th>)}</tr></thead>
          <tbody>
            {links.map((l) => (
              <tr key={`${l.from} ${l.to}`}>
                <td class="mono strong">{l.from} → {l.to}</td>
                <td class="num">{l.bytes_per_second > 0 ? bitRate(l.bytes_per_second) : <span class="dim">not measured</span>}</td>
                <td class="num">{l.rtt_ms > 0 ? `${l.rtt_ms.toFixed(1)} ms` : '–'}</td>
                <td class="num">{l.rtt_ms > 0 ? `${(100 * l.loss).toFixed(2)} %` : '–'}</td>
                <td class="num">{count(l.connections)}</td>
                <td class="num">{bytes(l.bytes)}</td>
                <td>{l.active ? <span class="good">● active</span> : <span class="dim">idle</span>}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </Panel>
  )
}
