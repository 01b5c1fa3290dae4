package starling

import (
	"slices"
	"time"
)

// AppIdentity distinguishes the apps that have had the same name.
type AppIdentity struct {
	ID        string    `json:"id,omitempty"`         // empty if an earlier release created or copied the app
	DeletedAt time.Time `json:"deleted_at,omitzero"`  // of the previous app with this name
	FirstHome string    `json:"first_home,omitempty"` // see App.FirstHome; empty: unknown
}

// IdentityOf returns the identity of an app, or of the copy of it in a deployment.
func IdentityOf(a *App) AppIdentity {
	i := AppIdentity{ID: a.ID, DeletedAt: a.DeletedAt, FirstHome: a.FirstHome}
	if a.CurrentEpoch() == 1 {
		i.FirstHome = a.Home
	}
	return i
}

// Same reports whether two identities with the same name refer to one app.
func (i AppIdentity) Same(o AppIdentity) bool {
	switch {
	case !i.DeletedAt.Equal(o.DeletedAt):
		return false
	case i.ID != "" && o.ID != "":
		return i.ID == o.ID
	}
	return i.FirstHome == o.FirstHome || i.FirstHome == "" || o.FirstHome == ""
}

// Lineage records which app a goal belongs to, and the last deletions of apps with that name. Its generations keep
// their original values when a takeover or restore renumbers the goal.
type Lineage struct {
	AppID   string     `json:"app_id,omitempty"`
	Deleted Generation `json:"deleted,omitzero"`
	Wiped   Generation `json:"wiped,omitzero"`     // the last deletion that included the data
	WipedID string     `json:"wiped_id,omitempty"` // the app that it deleted
	// Ordinal is App.Ordinal, or 0 if unknown. It shows that an app without an ID precedes one with an ID.
	Ordinal int64 `json:"ordinal,omitempty"`

	FirstHome string `json:"first_home,omitempty"` // see App.FirstHome
	// DroppedHome is the first home of an app that was deleted in a conflict over the name. DroppedData is set if that
	// deletion included the data.
	DroppedHome string `json:"dropped_home,omitempty"`
	DroppedData bool   `json:"dropped_data,omitempty"`
	// SetAside is the ID of an app whose data a deletion neither removes nor passes on. Only machines set it, in their own records.
	SetAside string `json:"set_aside,omitempty"`
}

// Ordinal returns a positive number that is higher for each later app of a name.
func (a *App) Ordinal() int64 { return max(1, a.DeletedAt.UnixMicro()) }

// FirstHome returns the home that the goal's app had in epoch 1, or "" if that is unknown.
func (g *Goal) FirstHome() string {
	if g.Lineage.FirstHome == "" && g.Generation.Epoch == 1 {
		return g.Home
	}
	return g.Lineage.FirstHome
}

// BoundTo reports whether the webhook names this app, rather than a deleted app of the same name.
func (w *Webhook) BoundTo(a *App) bool {
	return slices.Contains(w.Apps, a.Name) && !w.CreatedAt.Before(a.DeletedAt)
}
