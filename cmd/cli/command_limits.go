package cli

import "time"

// maxPageEntries is the largest limit that servers accept for a list.
const maxPageEntries = 1000

// statePollInterval is how often a command asks whether a leader or an app's home has changed.
const statePollInterval = 100 * time.Millisecond
