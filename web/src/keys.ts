// The keys that work on every page; docs/ui/README.md has their table.

// toList goes to the first row of the page's list.
function toList(): boolean {
  const list = document.querySelector<HTMLElement>('[role=grid]')
  list?.focus()
  list?.dispatchEvent(new KeyboardEvent('keydown', { key: 'Home' }))
  return list !== null
}

function taken(e: KeyboardEvent): boolean {
  const at = e.target as HTMLElement
  if (e.repeat && e.key === 'Enter' && !at.matches('textarea')) return true // held, it would press whatever gets the focus next
  if (e.defaultPrevented || e.isComposing || e.ctrlKey || e.metaKey || e.altKey) return false
  if (at.id === 'filter') return (e.key === 'ArrowDown' || e.key === 'Enter') && toList()
  if (e.key !== '/' || at.closest('input, textarea, select, dialog')) return false
  const filter = document.querySelector<HTMLInputElement>('#filter')
  filter?.focus()
  return filter !== null
}

export function onKey(e: KeyboardEvent): void {
  if (taken(e)) e.preventDefault()
}
