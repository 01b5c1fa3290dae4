package starling

// RollbackPlan is what a rollback would do now.
type RollbackPlan struct {
	App             string         `json:"app"`
	From            PlanRelease    `json:"from"`
	To              PlanRelease    `json:"to"`
	Changes         []FieldChange  `json:"changes" doc:"Settings that would go back; new is the restored value"`
	Secrets         []SecretChange `json:"secrets" doc:"Secrets that would go back"`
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
