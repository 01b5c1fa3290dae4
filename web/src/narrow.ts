import { signal } from '@preact/signals'

const query = matchMedia('(max-width: 720px)')

/** Whether the styles for phones are in force. */
export const narrow = signal(query.matches)

query.addEventListener('change', () => { narrow.value = query.matches })
