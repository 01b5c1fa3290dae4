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

// Inventory summarizes a region's records for another region, which responds with the Differences.
type Inventory struct {
	Index       uint64                `json:"index"`                 // of the last batch from the other region
	Apps        map[string]AppSummary `json:"apps"`                  // of all homes, including deleted apps
	Tokens      []string              `json:"tokens,omitempty"`      // the other region's valid tokens
	Deployments []string              `json:"deployments,omitempty"` // its finished deployments from before its last restore
}

// AppSummary is an app's entry in an Inventory.
type AppSummary struct {
	Home     string      `json:"home"`
	Epoch    uint64      `json:"epoch"`
	Revision uint64      `json:"revision"`
	Identity AppIdentity `json:"identity,omitzero"`
	Stub     bool        `json:"stub,omitempty"`
	Deleted  bool        `json:"deleted,omitempty"`
	HasGoal  bool        `json:"has_goal,omitempty"`
	Digest   Digest      `json:"digest,omitzero"` // of its record versions; only if the other region is its home
}

// Differences is what a region must change to agree with Region.
type Differences struct {
	Region      string       `json:"region"`
	Apps        []AppRecords `json:"apps,omitempty"`
	Takeovers   []*Takeover  `json:"takeovers,omitempty"`   // by the asking region, which must not use their epochs again
	Tokens      []string     `json:"tokens,omitempty"`      // that Region does not have
	Deployments []string     `json:"deployments,omitempty"` // that Region does not have
}

// AppRecords is all that a region needs to be an app's home.
type AppRecords struct {
	App       App         `json:"app"`
	Goal      *Goal       `json:"goal,omitempty"`
	Releases  []*Release  `json:"releases,omitempty"`
	Secrets   []*Secret   `json:"secrets,omitempty"`
	Artifacts []*Artifact `json:"artifacts,omitempty"`
}

// Owner holds the properties of an app that permissions depend on. It is stored with records that may outlive the app.
type Owner struct {
	App      string            `json:"app,omitempty"`
	Identity AppIdentity       `json:"identity,omitzero"`
	Labels   map[string]string `json:"labels,omitempty"`
	LabelsAt time.Time         `json:"labels_at,omitzero"` // see App.LabelsAt
	Targets  string            `json:"targets,omitempty"`
	At       time.Time         `json:"at"` // when the app had these properties
	// PushedAt, in Claims, is when the artifact was last pushed or built for the app.
	PushedAt time.Time `json:"pushed_at,omitzero"`
	// Unknown is true if only the name remains of a deleted app. It is never stored.
	Unknown bool `json:"-"`
}

// OwnerOf returns the properties that an app has at the given time.
func OwnerOf(a *App, at time.Time) Owner {
	return Owner{App: a.Name, Identity: IdentityOf(a), Labels: a.Labels, LabelsAt: a.LabelsAt, Targets: a.Deploy.Targets, At: at}
}

// Same reports whether two owners are one app.
func (o Owner) Same(p Owner) bool { return o.App == p.App && o.Identity.Same(p.Identity) }

// Uploader is a caller who pushed an artifact without naming an app.
type Uploader struct {
	Caller string    `json:"caller"`
	At     time.Time `json:"at"`
}

// Claims records who has an artifact's content. Servers store and exchange it; the HTTP API never shows it.
type Claims struct {
	Creator   *AppIdentity `json:"creator,omitempty"`   // of Artifact.App
	Apps      []Owner      `json:"apps,omitempty"`      // for which it was pushed, built or deployed, newest first
	Uploaders []Uploader   `json:"uploaders,omitempty"` // newest first
}

// BoundTo reports whether the webhook names this app, rather than a deleted app of the same name.
func (w *Webhook) BoundTo(a *App) bool {
	return slices.Contains(w.Apps, a.Name) && !w.CreatedAt.Before(a.DeletedAt)
}
