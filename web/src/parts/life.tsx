import type { ComponentChildren, VNode } from 'preact'
import { useState } from 'preact/hooks'
import { useAllowed } from '../allowed'
import { post } from '../api/http'
import type { Deployment } from '../api/types'
import { navigate } from '../route'
import { put } from '../store'
import { Confirm } from './dialog'

interface Order { name: 'start' | 'restart' | 'stop' | 'delete'; danger?: boolean; title(app: string): string; text: ComponentChildren }

const orders: Record<Order['name'], Order> = {
  start: { name: 'start', title: (app) => `Start ${app}?`, text: <p>Its last release is started on the same machines, in waves.</p> },
  restart: { name: 'restart', title: (app) => `Restart ${app}?`, text: <p>It is restarted on all its machines, in waves. It keeps the settings and secrets of its release: to use changed ones, roll them out instead.</p> },
  stop: { name: 'stop', danger: true, title: (app) => `Stop ${app}?`, text: <p>It is stopped on <b>all</b> its machines, in waves, and stays stopped until it is started or deployed. Its data is kept.</p> },
  delete: { name: 'delete', danger: true, title: (app) => `Delete ${app}?`, text: <p>It is stopped on all machines, and then deleted with its secrets. Its data stays on the machines.</p> },
}

/** What can be done with a running or a stopped app without a release of its own. Each is a deployment, and asks first. */
export function Life({ app, stopped }: { app: string; stopped: boolean }): VNode | null {
  const [asked, setAsked] = useState<Order | null>(null)
  const allowed = useAllowed('app', app)
  const able = (stopped ? [orders.start, orders.delete] : [orders.restart, orders.stop]).filter((o) => allowed?.includes(`${o.name}-app`))
  if (able.length === 0) return null
  return (
    <div class="actions" role="group" aria-label="Actions">
      {able.map((o) => <button key={o.name} type="button" class={`button ${o.danger ? 'danger-quiet' : ''}`} data-action={o.name} onClick={() => setAsked(o)}>{o.name[0]!.toUpperCase() + o.name.slice(1)}…</button>)}
      {asked && (
        <Confirm title={asked.title(app)} confirm={asked.name[0]!.toUpperCase() + asked.name.slice(1)} danger={asked.danger ?? false} close={() => setAsked(null)}
          act={async () => {
            const d = await post<Deployment>(`/v1/apps/${app}/${asked.name}`, {})
            put([d])
            navigate(`/deployments/${d.id}`)
          }}>
          {asked.text}
        </Confirm>
      )}
    </div>
  )
}
