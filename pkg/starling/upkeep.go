package starling

import "time"

// Upkeep is the administrative state of an app, set by operators and servers. Applying a spec does not change it.
type Upkeep struct {
	Quota Quota `json:"quota,omitzero"`
	// Finished deployments created before LogsBefore have no logs any more; those created before HistoryBefore are deleted.
	LogsBefore    time.Time `json:"logs_before,omitzero"`
	HistoryBefore time.Time `json:"history_before,omitzero"`
	Move          Move      `json:"move,omitzero"`

	Builds *KeptBuilds `json:"builds,omitempty" audit:"-" hidden:"true"` // for servers only
}

// Move records that an app's home has handed it over to a region that has not yet accepted it. The app is read-only meanwhile.
type Move struct {
	To    string `json:"to"`
	Epoch uint64 `json:"epoch"` // the app's epoch in the new home
}

// Moving reports whether the app is between two homes.
func (a *App) Moving() bool { return a.Upkeep.Move.To != "" }
