package command

import "time"

// MaxPageEntries is the largest limit that servers accept for a list.
const MaxPageEntries = 1000

// StatePollInterval is how often a command asks whether a leader or an app's home has changed.
const StatePollInterval = 100 * time.Millisecond
