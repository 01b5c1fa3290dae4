package starling

// MaxCancelledListed bounds RollbackSummary.Cancelled.
const MaxCancelledListed = 100

// RollbackSummary describes what a rollback replaces.
type RollbackSummary struct {
	From PlanRelease `json:"from"` // what machines were last allowed to switch to
	To   PlanRelease `json:"to"`
	// Cancelled are the IDs of the unfinished deployments that it cancelled, the one in progress first.
	Cancelled []string `json:"cancelled,omitempty"`
	// Reason is set only on an automatic rollback. It says how the watched release failed.
	Reason string `json:"reason,omitempty"`
	// Ending has the fields of a Reason that quotes a machine. Read it with Undoing.
	Ending Ending `json:"ending,omitzero" audit:"-"`
}

// Undoing returns the fields of r's reason.
func (r *RollbackSummary) Undoing() Ending {
	if r.Ending != (Ending{}) {
		return r.Ending
	}
	return storedQuotation(r.Reason)
}

// IsAutomaticRollback reports whether d is a rollback that no person has asked for.
func (d *Deployment) IsAutomaticRollback() bool { return d.Rollback != nil && d.Rollback.Reason != "" }

// Reverting describes an unfinished revert, or the unfinished rollback of a watched release.
type Reverting struct {
	From     string `json:"from"`     // the deployment that failed or was cancelled
	To       Digest `json:"to"`       // the artifact of the previous release
	Machines int    `json:"machines"` // that are known not to have finished
}

// RollbackPlan is what a rollback would do now.
type RollbackPlan struct {
	App             string         `json:"app"`
	From            PlanRelease    `json:"from"`
	To              PlanRelease    `json:"to"`
	RestoredState   ReleaseState   `json:"restored_state,omitempty" doc:"State of the release in to: trial, proven or rejected"`
	Changes         []FieldChange  `json:"changes" doc:"Settings that would go back; new is the restored value"`
	Secrets         []SecretChange `json:"secrets" doc:"Secrets that would go back"`
	ReplacedSecrets []string       `json:"replaced_secrets,omitempty" doc:"Secrets whose replaced values would return. The rollback then needs the field secrets"`
	Cancels         []string       `json:"cancels,omitempty" doc:"The first unfinished deployments, all of which it would cancel"`
	SkippedHooks    []string       `json:"skipped_hooks,omitempty"`
	MaxUnavailable  string         `json:"max_unavailable,omitempty" doc:"The limit that it would observe; at_once removes it"`
	DeregisterDelay Duration       `json:"deregister_delay,omitempty" doc:"The delay before each stop; at_once removes it"`
	Warnings        []string       `json:"warnings,omitempty"`
}

// SecretChange is a secret whose version differs between two releases. A version is 0 if that release does not use the secret.
type SecretChange struct {
	Name string `json:"name"`
	Old  uint64 `json:"old,omitempty" doc:"Version in use; omitted if there is none"`
	New  uint64 `json:"new,omitempty" doc:"Restored version; omitted if the restored release does not get the secret"`
}

// RollbackOptions says how to roll back.
type RollbackOptions struct {
	To        uint64 `json:"to"`                   // release number; 0: the previous release
	SkipHooks bool   `json:"skip_hooks,omitempty"` // on machines and on workers
	AtOnce    bool   `json:"at_once,omitempty"`    // ignore max_unavailable and deregister_delay

	Secrets RollbackSecrets `json:"secrets,omitempty"`
}

// RollbackSecrets says which values of secrets a restored release gets. Empty means those of that release, but the
// rollback is then refused if it would bring back a replaced value.
type RollbackSecrets string

// The values of RollbackSecrets.
const (
	CurrentSecrets RollbackSecrets = "current"
	ReleaseSecrets RollbackSecrets = "release"
)

// Validate refuses an unknown value.
func (s RollbackSecrets) Validate() error {
	if s != "" && s != CurrentSecrets && s != ReleaseSecrets {
		return Invalidf("secrets", "%.40q: use current or release", s)
	}
	return nil
}
