package starling

import (
	"errors"
	"slices"
	"strings"
	"time"
)

// Bounds of join tokens that give more than the machine role.
const (
	DefaultHostTokenTTL = 30 * time.Minute
	MaxHostTokenTTL     = 2 * time.Hour
	MaxHostTokenUses    = 100
)

// JoinedHost is a server, cache or worker that a join token has admitted.
type JoinedHost struct {
	Name string `json:"name"`
	Key  Digest `json:"key"`
}

// HostRoles returns the roles that the token gives.
func (k *JoinToken) HostRoles() []Role {
	if len(k.Roles)+len(k.Sealed) == 0 {
		return []Role{RoleMachine}
	}
	return k.Roles
}

// Privileged reports whether the token gives more than the machine role.
func (k *JoinToken) Privileged() bool { return len(MemberRoles(k.Roles))+len(k.Sealed) > 0 }

// MemberRoles returns roles without the machine role, in the order of Roles.
func MemberRoles(roles []Role) []Role {
	return slices.DeleteFunc(slices.Clone(Roles[:]), func(r Role) bool { return r == RoleMachine || !slices.Contains(roles, r) })
}

// MemberName returns the name of a host's server, cache or worker process. A machine on the same host is a process
// of its own, and has the host's name.
func MemberName(host string, roles []Role) string {
	if members := MemberRoles(roles); len(members) > 0 && slices.Contains(roles, RoleMachine) {
		return host + "-" + string(members[0])
	}
	return host
}

// Bounds and default of the absence after which an ephemeral machine is removed.
const (
	MinRemoveAfter     = 10 * time.Second
	DefaultRemoveAfter = 10 * time.Minute
	MaxRemoveAfter     = 30 * 24 * time.Hour
)

// CheckRemoveAfter checks that d is between MinRemoveAfter and MaxRemoveAfter, or 0 for machines that are not ephemeral.
func CheckRemoveAfter(field string, d time.Duration) error {
	if d != 0 && (d < MinRemoveAfter || d > MaxRemoveAfter) {
		return Invalidf(field, "%s is not between %s and %s", d, MinRemoveAfter, MaxRemoveAfter)
	}
	return nil
}

// Ephemeral reports whether the machine is removed automatically when it is gone.
func (m *Machine) Ephemeral() bool { return m.RemoveAfter > 0 }

// NodeRemoval selects machines to remove. Only those that are neither alive nor revoked are removed.
type NodeRemoval struct {
	Selector string `json:"selector" doc:"Selector in the same syntax as an app's targets, such as role == web"`
	DryRun   bool   `json:"dry_run,omitempty" doc:"List the machines without removing them"`
}

// RemovedError marks an ErrNotFound for a machine that the region used to have.
type RemovedError struct{ Err error }

func (e *RemovedError) Error() string { return e.Err.Error() }
func (e *RemovedError) Unwrap() error { return e.Err }

// WorkerStatus says whether a worker takes jobs, and which it runs.
type WorkerStatus struct {
	Standing Standing `json:"standing"`           // draining: it takes no new jobs
	Cordoned bool     `json:"cordoned,omitempty"` // it is draining because of a cordon
	Jobs     []string `json:"jobs,omitempty"`     // IDs of the deployments whose builds or hooks it runs
}

// SelectsWorkers reports whether the app sets build.workers.
func (a *App) SelectsWorkers() bool { return a.Build != nil && a.Build.Workers != "" }

// WorkerSelector parses build.workers.
func (a *App) WorkerSelector() (Selector, error) {
	if !a.SelectsWorkers() {
		return Selector{}, nil
	}
	s, err := ParseSelector(a.Build.Workers)
	if invalid, ok := errors.AsType[*FieldError](err); ok {
		return s, Invalidf("build.workers", "%s", invalid.Problem)
	}
	return s, err
}

// FailedWorker returns the name of the worker on which the deployment's build failed or timed out, or "".
func (d *Deployment) FailedWorker() string {
	if !d.Artifact.IsZero() || d.Phase != PhaseFailed {
		return ""
	}
	name, _, _ := strings.Cut(d.Worker, "/")
	return name
}
