package starling

import (
	"slices"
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
