package raftfsm

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// New servers cannot know which indexes earlier ones have used, as after another restore. So they start from an index that
// grows with the time: one IndexStep for each refoundInterval since refoundEpoch.
const (
	refoundEpoch    = 1767225600 // 2026-01-01
	refoundInterval = 600        // seconds
	maxRefoundSteps = 1 << 20    // keeps indexes below 2^53, which JavaScript can represent
)

// lostState stands for the state of a region's earlier servers, which stop if they return. index is the highest one known.
func lostState(region string, index uint64, recovered int, at time.Time) View {
	v := New(region).View()
	steps := uint64(min(max(0, at.Unix()-refoundEpoch)/refoundInterval, maxRefoundSteps))
	v.meta.Index, v.meta.Recovered = max(index, steps*IndexStep), max(recovered+1, int(at.Unix()))
	return v
}

// StartedAfter reports whether v belongs to servers that started empty after a backup was taken.
func (v View) StartedAfter(b Backup) bool { return v.beganAfter(b.meta.Clock) }

// AboveEarlierServers prepares v for Restore. On new servers it raises the index above those that earlier servers may
// have used, who may have restored the same backup. seen is the highest index that anyone reports.
func (v View) AboveEarlierServers(b Backup, seen uint64, at time.Time) View {
	if v.StartedAfter(b) {
		v.meta.Index = max(v.meta.Index, lostState(v.region, seen, 0, at).Index())
	}
	return v
}

// Refound returns the state with which new servers continue from a backup after all earlier ones are lost.
// seen is the highest index that a surviving machine has.
func (b Backup) Refound(at time.Time, actor string, seen uint64) (View, []starling.RestoreChange, error) {
	next, changes, err := lostState(b.region, seen, b.meta.Recovered, at).Restore(b, at, actor)
	if err != nil {
		return View{}, nil, err
	}
	next, err = next.WithTrailOf(New(b.region).View(), starling.AuditEntry{At: at, Action: "region.restore", Actor: actor})
	return next, changes, err
}

// EmptyAfter returns the state with which a removed region is founded again. index is the last one that another region saw of it.
func EmptyAfter(region string, index uint64, at time.Time) (View, error) {
	return lostState(region, index, 0, at).Recovered(at, "cluster join")
}

// refoundSlack is how long a new region may take to catch up with the takeover of its predecessor.
const refoundSlack = 24 * time.Hour

// Refounded reports whether new servers have founded a region again since it was taken over. Their log starts at an
// index derived from the time, whereas a restore in a running region adds only one IndexStep.
func (v View) Refounded(region string) bool {
	tk, ok := v.Takeover(region)
	if !ok {
		return false
	}
	index := v.MirrorIndex(region)
	if region == v.Region() {
		index = v.Index()
	}
	return index/IndexStep > tk.Mirror/IndexStep && index >= lostState(region, 0, 0, tk.At.Add(-refoundSlack)).Index()
}
