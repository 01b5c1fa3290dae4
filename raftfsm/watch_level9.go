package raftfsm

import "github.com/starlingdeploy/starling/pkg/starling"

// trialAtLevel9 derives the state of a release that was stored without one.
func (r reader) trialAtLevel9(rel *starling.Release) starling.Trial {
	v := View{reader: r}
	switch d, ok := v.Deployment(rel.Deployment); {
	case rejectedByWatch(rel, v.Deployment):
		return starling.Trial{State: starling.ReleaseRejected, RejectedAt: d.WatchEnd, Rejection: "it failed while it was watched"}
	case ok && !d.WatchEnd.IsZero():
		return starling.Trial{State: starling.ReleaseOnTrial, WatchEnd: d.WatchEnd, WatchOf: d.ID}
	}
	return starling.Trial{State: starling.ReleaseProven}
}
