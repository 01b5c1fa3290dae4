import { post } from './api/http'
import type { Deployment } from './api/types'
import { navigate } from './route'
import { put } from './store'

/** What to deploy, as a submission and a request for a plan name it. */
export interface Source { sha?: string | undefined; ref?: string; image?: string; artifact?: string; promote_from?: string }

/** submit creates a deployment and opens its page. branch is only recorded. */
export async function submit(app: string, source: Source & { priority?: number; rebuild?: true }, branch = ''): Promise<void> {
  const d = await post<Deployment>('/v1/deployments', { app, ...source, ...(branch && { branch }) })
  put([d])
  navigate(`/deployments/${d.id}`)
}
