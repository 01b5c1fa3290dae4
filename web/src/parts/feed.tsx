import { Link } from '../route'
import { time, words } from '../format'
import { feed, type FeedItem } from '../store'
import { PhaseIcon } from './phase'

const shownItems = 40

function Item({ item }: { item: FeedItem }) {
  if ('gap' in item) {
    return <li class="feed-gap" data-gap=""><span class="num">{time(item.at)}</span> some events are missing here; the page has reloaded its data</li>
  }
  const e = item.change
  return (
    <li>
      <span class="num dim">{time(e.at)}</span>
      {e.phase && e.type.endsWith('.phase') ? <span class={`phase-${e.phase} feed-mark`}><PhaseIcon phase={e.phase} /></span> : <span class="feed-mark dim">·</span>}
      <span class="feed-text">
        {e.deployment ? <Link to={`/deployments/${e.deployment}`}>{e.app}</Link> : e.app ? <Link to={`/apps/${e.app}`}>{e.app}</Link> : null}{' '}
        {e.type === 'deployment.phase' ? words(e.phase ?? '') : words(e.type.replace('.phase', `.${e.phase}`).replace('.', ' '))}
        {e.detail && <span class="dim"> {e.detail.length > 90 ? e.detail.slice(0, 90) + '…' : e.detail}</span>}
      </span>
    </li>
  )
}

/** What has happened since the page was opened, newest first. */
export function Feed({ only }: { only?: (item: FeedItem) => boolean }) {
  const items = only ? feed.value.filter(only) : feed.value
  return <ol class="feed" aria-label="Events" tabIndex={0}>{items.slice(0, shownItems).map((i) => <Item key={i.key} item={i} />)}{items.length > shownItems && <li class="dim"><span /><span /><span>older events are not shown</span></li>}</ol>
}
