package server

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/rpc"
)

// outputMaskWait bounds the wait for secrets that only the app's home can open, so that logs stay
// readable while it is unreachable.
const outputMaskWait = 2 * time.Second

// outputMask replaces the stored secrets of an app in its output. It covers log files that agents of
// earlier releases wrote unmasked, on machines that no longer have the values.
func (s *Server) outputMask(ctx context.Context, app string) *strings.Replacer {
	sets := deployedSecrets(s.cfg.FSM.View(), app)
	opened := make(chan rpc.SecretValues, len(sets))
	for _, versions := range sets {
		go func() {
			values, err := s.secretValues(ctx, &rpc.SecretVersions{App: app, Versions: versions})
			if err != nil {
				s.cfg.Logger.Warn("cannot open secrets to mask older log files", "app", app, "err", err)
			}
			opened <- values
		}()
	}
	waiting, cancel := context.WithTimeout(ctx, outputMaskWait)
	defer cancel()
	var all [][]byte
	for range sets {
		select {
		case values := <-opened:
			all = slices.AppendSeq(all, maps.Values(values))
		case <-waiting.Done():
		}
	}
	return starling.MaskSecrets(all...)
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
