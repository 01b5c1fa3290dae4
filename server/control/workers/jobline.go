package workers

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/webhook"
)

// JobLine says which job the next worker gets while there are more jobs than workers.
//
// The highest priority goes first. At equal priority, repositories share the slots: the one
// with the fewest builds goes next, and one that has had a turn goes behind those that were
// waiting then.
//
// Otherwise the next job is the one with the nearest due
// time: when the job became its app's next, plus the time from submission to deadline that
// its app allows (earliest deadline first, Liu and Layland, JACM 1973, with releases by
// app). So an app's queue costs others one job at a time, however long it is: the second
// job counts from when the first was over, not from when it was submitted. And nobody
// starves: a due time stands still, and whoever comes later is due later, at most one
// app's deadline aside.
//
// It lives in a leader's memory. The next one begins with the times of submission, which
// is as fair after one job of each app. The zero value is ready for concurrent use.
type JobLine struct {
	mu     sync.Mutex
	Heads  map[string]JobHead   // by lane, of those seen while jobs waited
	served map[string]time.Time // the last lease of each repository that has waiting jobs
}

// JobHead is an app's next job, and since when it has been that.
type JobHead struct {
	id    string
	since time.Time
}

// MaxIdleHeads bounds the apps that are remembered without a job that waits for a worker.
const MaxIdleHeads = 1024

// RepositoryOf names the group with which a build shares slots. An app without a repository is its own group.
func RepositoryOf(d *starling.Deployment) string {
	return cmp.Or(strings.ToLower(webhook.RepoPath(d.Spec.Source.Git)), d.Spec.Source.Git, d.App)
}

type waitingJob struct {
	*starling.Deployment
	repository string
	since, due time.Time
	share      int       // builds of its repository that run or go before it
	turn       time.Time // when its repository is due
}

// Order lists the jobs that may be leased now, first to go first. Those in picked count as running.
func (l *JobLine) Order(v raftfsm.View, picked map[string]bool) []*starling.Deployment {
	return l.order(v, v.Buildable(), picked, nil)
}

// Ahead lists the jobs that get a worker before d, which may be only planned.
func (l *JobLine) Ahead(v raftfsm.View, d *starling.Deployment) []*starling.Deployment {
	jobs := v.Buildable()
	if !slices.ContainsFunc(jobs, func(j *starling.Deployment) bool { return j.ID == d.ID }) {
		planned := *d
		planned.ID = ""
		d, jobs = &planned, append(jobs, &planned)
	}
	jobs = l.order(v, jobs, nil, nil)
	return jobs[:slices.IndexFunc(jobs, func(j *starling.Deployment) bool { return j.ID == d.ID })]
}

// order sorts jobs in place. A job that hasSlot rejects does not count towards its repository's share. hasSlot may be nil.
func (l *JobLine) order(v raftfsm.View, jobs []*starling.Deployment, picked map[string]bool, hasSlot func(*starling.Deployment) bool) []*starling.Deployment {
	if len(jobs) == 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.served == nil {
		l.served = map[string]time.Time{}
	}
	builds := map[string]int{}
	for _, d := range v.Active() {
		if d.Phase == starling.PhaseBuilding || picked[d.ID] {
			builds[RepositoryOf(d)]++
		}
	}
	all, longest := l.byDueTime(v, jobs, picked)
	turns := map[string]time.Time{}
	for i := range all {
		j := &all[i]
		if _, ok := turns[j.repository]; !ok {
			turns[j.repository] = j.due
			if at := l.served[j.repository]; !at.Before(j.since) {
				turns[j.repository] = at.Add(longest + 1) // later than any job that was waiting then
			}
		}
		j.share, j.turn = builds[j.repository], turns[j.repository]
		if hasSlot == nil || hasSlot(j.Deployment) {
			builds[j.repository]++
		}
	}
	maps.DeleteFunc(l.served, func(repository string, _ time.Time) bool {
		return builds[repository] == 0 && turns[repository].IsZero()
	})
	slices.SortStableFunc(all, func(a, b waitingJob) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.share, b.share), a.turn.Compare(b.turn))
	})
	for i := range all {
		jobs[i] = all[i].Deployment
	}
	return jobs[:len(all)]
}

// byDueTime sorts the jobs by priority and due time. It also returns the longest time that one of them allows.
func (l *JobLine) byDueTime(v raftfsm.View, jobs []*starling.Deployment, picked map[string]bool) (all []waitingJob, longest time.Duration) {
	if l.Heads == nil {
		l.Heads = map[string]JobHead{}
	}
	for _, j := range jobs {
		since, allowed := v.Clock(), cmp.Or(j.Spec.Deploy.Deadline.D(), longest)
		if j.ID != "" {
			switch h, known := l.Heads[raftfsm.LaneOf(j)]; {
			case !known:
				since = j.CreatedAt
			case h.id == j.ID:
				since = h.since
			}
			l.Heads[raftfsm.LaneOf(j)], allowed = JobHead{j.ID, since}, j.Deadline.Sub(j.CreatedAt)
		}
		if longest = max(longest, allowed); !picked[j.ID] {
			all = append(all, waitingJob{Deployment: j, repository: RepositoryOf(j), since: since, due: since.Add(allowed)})
		}
	}
	slices.SortStableFunc(all, func(a, b waitingJob) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), a.due.Compare(b.due))
	})
	if len(l.Heads) > len(jobs)+MaxIdleHeads {
		l.forget(v)
	}
	return all, longest
}

// recordTurns notes the repositories whose jobs a batch leases.
func (l *JobLine) recordTurns(v raftfsm.View, batch []*LeaseWaiter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range batch {
		if d, ok := v.Deployment(a.Pick); ok && l.served != nil {
			l.served[RepositoryOf(d)] = v.Clock()
		}
	}
}

// forget drops the apps that have nothing queued.
func (l *JobLine) forget(v raftfsm.View) {
	for app := range l.Heads {
		if _, queued := v.NextForApp(app); !queued {
			delete(l.Heads, app)
		}
	}
}
