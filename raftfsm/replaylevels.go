package raftfsm

// The levels at which a transition changed. New commands are above all of them, but a stored log must replay to the state
// that it once gave, so transitions still compare the level in use with these.
const (
	// FirstLevel is the lowest level in use.
	FirstLevel = 2

	levelQuotes   = 3 // selectors may have commas and brackets inside quotes
	levelStepwise = 3 // rollbacks follow the order of releases, and keep the targets

	levelAccess = 4 // approvals are bound to a plan
	levelUpkeep = 4 // apps move between regions

	levelExactWaves = 5 // the leader sizes waves, which may be counts of machines
	levelReuse      = 5 // goals name their commit
	levelScope      = 5 // deployments omit the regions that their targets exclude
	levelSkipHooks  = 5 // rollbacks skip hooks

	levelConvergence = 6 // skipped regions, their missed hooks, and shared artifacts are recorded
	levelHookCause   = 6 // causedByHook reads the states of hooks

	levelAvailability = 8 // rollbacks keep max_unavailable, and pass over reverted releases

	levelRolledBack = 10 // the rollback command in events passes over releases that a person has rolled back
	levelRefCommits = 10 // a resolved ref takes the commits of its kept build
)
