import { useRead } from './use'

const everyMS = 15_000 // rules change

/** useAllowed asks the server which operations of the API, by their IDs, the caller may do with an app or a deployment; null until it has said. */
export function useAllowed(kind: 'app' | 'deployment', name: string, key: unknown = 0): string[] | null {
  return useRead<string[]>(`/v1/acl/allowed?${kind}=${name}`, everyMS, key).value
}
