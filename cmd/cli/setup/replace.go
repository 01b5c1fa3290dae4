package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const removeTimeout = 30 * time.Second

// DeadHost is a region's record of a host that no longer runs.
type DeadHost struct {
	Roles      []starling.Role
	Zone, Rack string
	Tags       map[string]string
	// MayHaveMoreRoles is set if neither gossip nor a join token records all roles of the host.
	MayHaveMoreRoles bool

	members []string // its servers, caches and workers
	machine string
}

// FindDeadHost looks a host's agents up. ErrConflict: one of them is alive. ErrNotFound: there is none.
func FindDeadHost(ctx context.Context, api *client.Client, name string) (*DeadHost, error) {
	names, d := []string{name}, &DeadHost{}
	for _, role := range starling.MemberRoles(starling.Roles) {
		names = append(names, starling.MemberName(name, []starling.Role{role, starling.RoleMachine}))
	}
	peers, err := api.RaftPeers(ctx)
	if err != nil {
		return nil, err
	}
	tokens, err := api.JoinTokens(ctx)
	if err != nil {
		return nil, err
	}
	var machine *starling.Machine
	inGossip := false
	for _, agent := range names {
		n, err := api.Node(ctx, agent)
		switch {
		case errors.Is(err, starling.ErrNotFound):
			if slices.ContainsFunc(peers, func(p starling.RaftPeer) bool { return p.Name == agent }) { // still a Raft peer, but no longer in gossip
				d.members, d.Roles = append(d.members, agent), append(d.Roles, starling.RoleServer)
			}
			continue
		case err != nil:
			return nil, err
		case n.Alive:
			return nil, fmt.Errorf("%w: %s is alive: stop it first; if it has just failed, try again in 30 s", starling.ErrConflict, agent)
		case n.Standing == starling.StandingRevoked && earlierReplacement(n.Machine, tokens) == nil:
			return nil, fmt.Errorf("%w: %s is revoked, and its certificates would be valid again: give the new host another name", starling.ErrConflict, agent)
		}
		d.Roles, d.Zone, d.Rack = append(d.Roles, n.Roles...), n.Zone, n.Rack
		if len(starling.MemberRoles(n.Roles)) > 0 {
			d.members, inGossip = append(d.members, agent), true
		}
		if n.Machine != nil {
			machine, d.machine, d.Tags = n.Machine, agent, n.Machine.Tags
			delete(d.Tags, starling.TagSelfUpgrade) // the agent sets these two
			delete(d.Tags, starling.TagArch)
		}
	}
	if len(d.Roles) == 0 {
		return nil, fmt.Errorf("host %.80q: %w in this region: create an ordinary token", name, starling.ErrNotFound)
	}
	if !inGossip { // gossip forgets dead members when servers restart, and after an hour
		roles := rolesByToken(machine, tokens)
		d.Roles, d.MayHaveMoreRoles = append(d.Roles, roles...), roles == nil
	}
	d.Roles = slices.DeleteFunc(slices.Clone(starling.Roles), func(r starling.Role) bool { return !slices.Contains(d.Roles, r) })
	return d, nil
}

// rolesByToken returns the roles with which a machine's host was set up, or nil if no join token records them. m may be nil.
func rolesByToken(m *starling.Machine, tokens []*starling.JoinToken) []starling.Role {
	if k := earlierReplacement(m, tokens); k != nil {
		return k.HostRoles()
	}
	i := slices.IndexFunc(tokens, func(k *starling.JoinToken) bool { return m != nil && k.ID == m.Token })
	if i >= 0 && tokens[i].Name == m.Name && len(tokens[i].Roles) == 0 {
		// A region's first host enrols with a token of its own name, and then creates one with its roles.
		i = slices.IndexFunc(tokens, func(k *starling.JoinToken) bool {
			return k.Name == initTokenName && k.CreatedAt.After(m.EnrolledAt) && k.CreatedAt.Sub(m.EnrolledAt) < time.Minute
		})
	}
	if i < 0 {
		return nil
	}
	return tokens[i].HostRoles()
}

// earlierReplacement returns the token of a replacement of a machine that was begun and not finished, or nil.
func earlierReplacement(m *starling.Machine, tokens []*starling.JoinToken) *starling.JoinToken {
	for _, k := range tokens {
		if m != nil && k.Name == raftfsm.ReplacementToken(m.Name) && m.EnrolledAt.Before(k.CreatedAt) {
			return k
		}
	}
	return nil
}

// Remove removes the host's members from the region, and revokes its machine until a replacement enrols. It retries,
// because the host may have been the leader, and because a later lookup would miss the agents that are already
// removed.
func (d *DeadHost) Remove(ctx context.Context, api *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	for {
		err := d.removeOnce(ctx, api)
		if err == nil {
			return nil
		}
		if errors.Is(err, starling.ErrForbidden) || retry.Sleep(ctx, time.Second) != nil {
			return starling.Advise(err, "the host may be partly removed: repeat the command with --role and --tag; its roles were %v", d.Roles)
		}
	}
}

func (d *DeadHost) removeOnce(ctx context.Context, api *client.Client) error {
	var errs []error
	for _, name := range d.members {
		errs = append(errs, api.ForceLeave(ctx, name), api.RemovePeer(ctx, name))
	}
	if d.machine != "" {
		_, err := api.RevokeNode(ctx, d.machine, false)
		errs = append(errs, err)
	}
	return errors.Join(slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, starling.ErrNotFound) })...)
}
