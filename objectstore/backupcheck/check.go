// Package backupcheck tests whether a cluster can be restored from its object store. It only lists and reads.
//
//   - check.go: which snapshots are checked, and their age and keys.
//   - files.go: whether the artifacts that a snapshot needs are complete.
package backupcheck

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Bounds of a check.
const (
	maxAttempts      = 4 // for a region whose leader replaces the snapshot during the check
	requestsInFlight = 8
)

// Checker checks the backup of one cluster.
type Checker struct {
	Bucket  objectstore.Bucket
	Cluster string
	Secrets layout.Secrets
	Verify  layout.Verify
	// MissingKeys describes what the offline folder lacks for a restore of a snapshot.
	MissingKeys func(raftfsm.Backup) ([]string, error)
	Options
}

// Options are the operator's choices.
type Options struct {
	From     string        // prefix of the snapshots' keys
	MaxAge   time.Duration // 0: no limit
	ReadData bool          // verify the content of each chunk, and not only its presence
}

// Report is the result of a check.
type Report struct {
	Restorable   bool      `json:"restorable"`
	SnapshotTime time.Time `json:"snapshot_time,omitzero"` // the earliest among Regions
	Regions      []Region  `json:"regions,omitempty"`
	NotChecked   []string  `json:"not_checked,omitempty"` // other directories, with reasons
	Problems     []string  `json:"problems,omitempty"`
}

// Region describes the snapshot that was checked for a region.
type Region struct {
	Name         string           `json:"name"`
	Directory    layout.Directory `json:"directory"`
	Snapshot     string           `json:"snapshot"`
	SnapshotTime time.Time        `json:"snapshot_time"`
	AgeSeconds   int64            `json:"age_seconds"`
	Releases     int              `json:"releases"` // running releases and rollback targets
	Complete     int              `json:"complete_releases"`

	problems       []string
	peers, removed []string // regions
}

// Run checks each region's most recently written snapshot. It ignores the keys when it selects one, so that an earlier
// directory cannot hide that the live one is unreadable. Errors are reported as problems.
func (c *Checker) Run(ctx context.Context) (r Report) {
	newest, err := c.Newest(ctx)
	if err != nil {
		return Report{Problems: []string{err.Error()}}
	}
	if len(newest) == 0 {
		return Report{Problems: []string{"the object store has no snapshot of cluster " + c.Cluster + ": check its url, and --from"}}
	}
	skip := map[string]string{} // reasons, by region
	peers := map[string]bool{}
	files := c.newFiles()
	for _, s := range newest {
		if reason, ok := skip[s.Dir.Region()]; ok {
			r.NotChecked = append(r.NotChecked, fmt.Sprintf("%s (last snapshot %s): %s", s.Dir, s.Time().Format(time.RFC3339), reason))
			continue
		}
		region := c.checkDirectory(ctx, files, s)
		r.add(region)
		for _, name := range region.removed {
			if !peers[name] { // otherwise a later snapshot shows that it was founded again
				skip[name] = "its region was removed"
			}
		}
		for _, name := range region.peers {
			peers[name] = true
		}
		skip[region.Name] = "another directory of its region has a later snapshot"
	}
	for _, name := range slices.Sorted(maps.Keys(peers)) {
		if skip[name] == "" && c.From == "" {
			r.Problems = append(r.Problems, "region "+name+": it has no snapshot in this store; if that is intended, select a region with --from")
		}
	}
	r.Restorable = len(r.Problems) == 0
	return r
}

func (r *Report) add(region Region) {
	if len(r.Regions) == 0 || region.SnapshotTime.Before(r.SnapshotTime) {
		r.SnapshotTime = region.SnapshotTime
	}
	r.Regions = append(r.Regions, region)
	for _, problem := range region.problems {
		r.Problems = append(r.Problems, "region "+region.Name+": "+problem)
	}
}

// Newest returns the newest snapshot of each directory, the latest first.
func (c *Checker) Newest(ctx context.Context) (newest []layout.Snapshot, _ error) {
	dirs, err := layout.Directories(ctx, c.Bucket, c.Cluster)
	if err != nil {
		return nil, err
	}
	for _, dir := range dirs {
		all, err := dir.Snapshots(ctx, c.Bucket, c.From)
		if err != nil {
			return nil, err
		}
		if len(all) > 0 {
			newest = append(newest, all[0])
		}
	}
	slices.SortStableFunc(newest, func(a, b layout.Snapshot) int { return b.Time().Compare(a.Time()) })
	return newest, nil
}

// checkDirectory repeats a failed check if s has a successor, because the leader may have deleted s and its artifacts.
func (c *Checker) checkDirectory(ctx context.Context, files *files, s layout.Snapshot) Region {
	for attempt := 1; ; attempt++ {
		r, err := c.checkSnapshot(ctx, files, s)
		if err != nil {
			r.problems = append(r.problems, err.Error())
		}
		if len(r.problems) == 0 || attempt == maxAttempts {
			return r
		}
		all, err := s.Dir.Snapshots(ctx, c.Bucket, c.From)
		if err != nil {
			r.problems = append(r.problems, err.Error())
		}
		if len(all) == 0 || all[0] == s {
			return r
		}
		s = all[0]
	}
}

func (c *Checker) checkSnapshot(ctx context.Context, files *files, s layout.Snapshot) (Region, error) {
	age := time.Since(s.Time()).Truncate(time.Second)
	r := Region{Name: s.Dir.Region(), Directory: s.Dir, Snapshot: s.Key(), SnapshotTime: s.Time(), AgeSeconds: int64(age.Seconds())}
	switch {
	case c.MaxAge == 0:
	case age > c.MaxAge:
		r.problems = append(r.problems, fmt.Sprintf("the snapshot is %s old, and --max-age is %s: backups may have stopped", age, c.MaxAge))
	case -age > c.MaxAge:
		r.problems = append(r.problems, fmt.Sprintf("the snapshot's time is %s in the future: check the clocks", -age))
	}
	backup, err := c.open(ctx, s)
	if err != nil {
		return r, err
	}
	r.removed = backup.RemovedRegions()
	for _, peer := range backup.Regions() {
		r.peers = append(r.peers, peer.Name)
	}
	keys, err := c.MissingKeys(backup)
	if err != nil {
		return r, err
	}
	needs := backup.RestoreNeeds()
	r.Releases, r.problems = len(needs), append(r.problems, keys...)
	incomplete, err := files.incomplete(ctx, s.Dir, needs)
	if err != nil {
		return r, err
	}
	r.Complete, r.problems = len(needs)-len(incomplete), append(r.problems, incomplete...)
	return r, nil
}

func (c *Checker) open(ctx context.Context, s layout.Snapshot) (raftfsm.Backup, error) {
	secrets, err := c.Secrets(s.Dir.Region())
	if err != nil {
		return raftfsm.Backup{}, err
	}
	if !s.OpensWith(secrets) {
		return raftfsm.Backup{}, fmt.Errorf("the offline folder lacks the key of %s: run `starling cluster save-keys` on a server, "+
			"or use --from if the directory is another cluster's", s.Key())
	}
	content, err := s.Get(ctx, c.Bucket, secrets)
	if err != nil {
		return raftfsm.Backup{}, err
	}
	return raftfsm.ReadBackup(content, s.Dir.Region())
}
