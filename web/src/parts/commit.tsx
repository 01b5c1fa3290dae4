import type { VNode } from 'preact'
import type { Brought, Commit, CommitLog, FieldChange } from '../api/types'
import { useCommit } from '../commits'
import { count, digest, sha } from '../format'
import { Link } from '../route'
import { deployments } from '../store'

export const refName = (ref: string): string => ref.replace(/^refs\/(heads|tags)\//, '')

/** branchOf returns the branch or tag from which a deployment's commit was taken, or ''. A ref may also be the commit's own hash. */
export const branchOf = (d: Brought): string => refName(d.branch ?? (d.ref && d.sha && !d.sha.startsWith(d.ref) ? d.ref : ''))

/** titleOf names what a deployment brings, as well as that is known. */
export function titleOf(d: Brought, c: Commit | undefined): string {
  if (c) return c.subject || '(no subject)'
  if (d.image) return d.image.replace(/^.*\//, '').replace(/(@sha256:\w{12})\w+$/, '$1')
  return d.sha ? sha(d.sha) : d.ref ? refName(d.ref) : d.artifact ? `artifact ${digest(d.artifact)}` : 'no release'
}

const gitHost = /^(?:https:\/\/|ssh:\/\/)?(?:[^@/]+@)?(github\.com|gitlab\.com|codeberg\.org|bitbucket\.org)[:/]([\w./-]+?)(?:\.git)?\/?$/

/** A commit's hash, which leads to its diff where the git host is a well-known one. */
export function Hash({ of, git = '' }: { of: string; git: string | undefined }): VNode {
  const [, host, repo] = gitHost.exec(git) ?? []
  if (!host) return <span class="mono" title={of}>{sha(of)}</span>
  return <a class="mono" title={of} rel="noreferrer" href={`https://${host}/${repo}/${host === 'bitbucket.org' ? 'commits' : 'commit'}/${of}`}>{sha(of)}</a>
}

/** Marks a deployment that brings nothing new. */
export function Kind({ d }: { d: Brought }): VNode | null {
  const kind = d.order ?? (d.rollback_of ? 'rollback' : '')
  return kind ? <span class="pill commit-kind">{kind}</span> : null
}

/** A deployment's commit by subject, hash and author. Subjects and names are anybody's text: bdi keeps their direction to them. */
export function CommitOf({ d, link = false, stacked = false }: { d: Brought; link?: boolean; stacked?: boolean }): VNode {
  const c = useCommit(d)
  const branch = branchOf('phase' in d ? d : deployments.value.get(d.id) ?? d) // a release does not record it
  const title = <bdi class={c ? '' : 'mono'}>{titleOf(d, c)}</bdi>
  return (
    <span class={`commit${stacked ? ' commit-stacked' : ''}`} title={[c?.subject, c?.author, branch, d.sha, d.image].filter(Boolean).join('\n')}>
      <span class="commit-subject"><Kind d={d} />{branch && <bdi class="pill commit-branch">{branch}</bdi>}{link ? <Link to={`/deployments/${d.id}`}>{title}</Link> : title}</span>
      {c && <span class="commit-by"><span class="mono">{sha(c.sha)}</span> <bdi>{c.author}</bdi></span>}
    </span>
  )
}

/** Commits and changed settings, most of each at most. */
export function News({ log, changes = [], most }: { log?: CommitLog | undefined; changes?: FieldChange[] | undefined; most: number }): VNode | null {
  const commits = log?.commits ?? []
  if (commits.length + changes.length === 0 && !log?.removed) return null
  const more = Math.max(0, commits.length - most) + (log?.omitted ?? 0)
  return (
    <ul class="news">
      {commits.slice(0, most).map((c) => <li key={c.sha}><CommitOf d={{ id: '', sha: c.sha, commit: c }} /></li>)}
      {more > 0 && <li class="dim">and {count(more)} more</li>}
      {log?.removed ? <li class="warn">Removes {count(log.removed)} commit{log.removed > 1 && 's'} of the previous release.</li> : null}
      {changes.slice(0, most).map((c) => <li key={c.field} class="mono">{c.field}: <del>{c.old || '–'}</del> <ins>{c.new || '–'}</ins></li>)}
      {changes.length > most && <li class="dim">and {changes.length - most} more</li>}
    </ul>
  )
}
