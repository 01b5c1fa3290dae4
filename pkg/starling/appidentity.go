package starling

import "time"

// AppIdentity distinguishes the apps that have had the same name.
type AppIdentity struct {
	ID        string    `json:"id,omitempty"`        // empty if an earlier release created or copied the app
	DeletedAt time.Time `json:"deleted_at,omitzero"` // of the previous app with this name
}

// IdentityOf returns the identity of an app, or of the copy of it in a deployment.
func IdentityOf(a *App) AppIdentity { return AppIdentity{ID: a.ID, DeletedAt: a.DeletedAt} }

// Same reports whether two identities with the same name refer to one app.
func (i AppIdentity) Same(o AppIdentity) bool {
	return i.DeletedAt.Equal(o.DeletedAt) && (i.ID == o.ID || i.ID == "" || o.ID == "")
}

// Lineage records which app a goal belongs to, and the last deletions of apps with that name. Its generations keep
// their original values when a takeover or restore renumbers the goal.
type Lineage struct {
	AppID   string     `json:"app_id,omitempty"`
	Deleted Generation `json:"deleted,omitzero"`
	Wiped   Generation `json:"wiped,omitzero"` // the last deletion that included the data
}
