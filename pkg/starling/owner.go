package starling

import "time"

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
