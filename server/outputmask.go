package server

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/rpc"
)

// outputMaskWait bounds the wait for secrets that only the app's home can open.
const outputMaskWait = 5 * time.Second

// outputMask replaces the stored secrets of an app in its output. It covers log files that agents of
// earlier releases wrote unmasked, on machines that no longer have the values. A server cannot tell
// such files from others, so it fails with ErrUnavailable unless it can open every secret.
func (s *Server) outputMask(ctx context.Context, app string) (*strings.Replacer, error) {
	type result struct {
		values rpc.SecretValues
		err    error
	}
	sets := deployedSecrets(s.cfg.FSM.View(), app)
	opened := make(chan result, len(sets))
	for _, versions := range sets {
		go func() {
			values, err := s.secretValues(ctx, &rpc.SecretVersions{App: app, Versions: versions})
			opened <- result{values, err}
		}()
	}
	timeout := time.NewTimer(outputMaskWait)
	defer timeout.Stop()
	var all [][]byte
	for range sets {
		select {
		case r := <-opened:
			if r.err != nil {
				return nil, outputWithheld(app, r.err.Error())
			}
			all = slices.AppendSeq(all, maps.Values(r.values))
		case <-timeout.C:
			return nil, outputWithheld(app, fmt.Sprintf("they could not be opened within %s", outputMaskWait))
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return starling.MaskSecrets(all...), nil
}

// outputWithheld takes the cause as text, so that its kind does not decide the HTTP status.
func outputWithheld(app, cause string) error {
	err := fmt.Errorf("%w: the output of app %s is withheld because its secrets cannot be masked: %s", starling.ErrUnavailable, app, cause)
	return starling.Advise(err, "try again, ask a server of the app's home region, or read output.log on the machine")
}

// deployedSecrets returns the distinct sets of still stored secret versions in an app's releases
// and recent deployments.
func deployedSecrets(v raftfsm.View, app string) (sets []map[string]uint64) {
	add := func(d *starling.DeploySpec) {
		set := maps.Clone(d.SecretVersions)
		maps.DeleteFunc(set, func(name string, version uint64) bool {
			_, stored := v.Secret(app, name, version)
			return !stored
		})
		if len(set) > 0 && !slices.ContainsFunc(sets, func(other map[string]uint64) bool { return maps.Equal(set, other) }) {
			sets = append(sets, set)
		}
	}
	for _, rel := range v.Releases(app) {
		add(&rel.Deploy)
	}
	for _, d := range v.Deployments(starling.DeploymentFilter{App: app, Limit: maxLookBack}) {
		add(&d.Spec.Deploy)
	}
	return sets
}
