let current = ''

/** newKey returns an idempotency key. */
export const newKey = (): string => `page-${crypto.getRandomValues(new Uint32Array(3)).join('-')}`

/** keyInUse returns the idempotency key of the action that is running, or ''. */
export const keyInUse = (): string => current

/**
 * withKey runs an action whose POST requests all carry one key. A dialog uses the same key for each of its attempts, so it
 * submits at most once, even if an answer is lost or its fields change. Dialogs are modal: one action runs at a time.
 */
export async function withKey(key: string, act: () => Promise<void>): Promise<void> {
  current = key
  try {
    await act()
  } finally {
    current = ''
  }
}
