package cell

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxTrafficPosts bounds the posts per second with which all members together send request counts.
const maxTrafficPosts = 1000

// reporting is what a member has to tell the speaker. It keeps the latest report of each
// app, never a queue: what is sent again is always the newest.
type reporting struct {
	apps    map[string]*ownReport
	speaker string
	term    uint64    // of the speaker; 0: not known yet
	tagTerm uint64    // in the speaker's tags, which may be older than its answers
	at      time.Time // of the next post; zero: nothing to send
	seq     uint64    // of the last post or answer to a pull
	sending bool
	fails   int

	failingSince time.Time // zero after a post was taken
	prunedAt     time.Time // see forgetApps
	sentAt       time.Time // of the last post
	progressAt   time.Time // a report of progress alone is not posted earlier
}

type ownReport struct {
	report starling.MachineReport
	fresh  bool                    // the speaker has not had it
	taken  *starling.MachineReport // the last one that this speaker took
}

// ownReports takes what this machine has to say.
func (b *Brain) ownReports(reports []starling.MachineReport) {
	for i := range reports {
		r := &reports[i]
		old := b.own.apps[r.App]
		if old != nil && sameReport(&old.report, r) {
			continue
		}
		if len(b.own.apps) >= rpc.MaxCellApps && b.own.apps[r.App] == nil {
			continue
		}
		b.own.apps[r.App] = &ownReport{report: *r, fresh: true}
		if old != nil {
			b.own.apps[r.App].taken = old.taken
		}
		at := b.now
		if old != nil && onlyProgress(old.report, r) {
			at = later(at, b.own.progressAt)
			if r.Traffic != nil && b.view != nil {
				at = later(at, b.own.sentAt.Add(time.Duration(len(b.view.nodes))*time.Second/maxTrafficPosts))
			}
		}
		b.own.at = sooner(b.own.at, at)
	}
}

// onlyProgress reports whether next differs from old in nothing but the numbers of a fetch or of requests.
func onlyProgress(old starling.MachineReport, next *starling.MachineReport) bool {
	old.ChunksDone, old.Bytes, old.FetchMS, old.Bound = next.ChunksDone, next.Bytes, next.FetchMS, next.Bound
	old.Traffic, old.Stability.Recent.Seconds = next.Traffic, next.Stability.Recent.Seconds
	return sameReport(&old, next)
}

func sameReport(a, b *starling.MachineReport) bool {
	return a.Generation == b.Generation && a.State == b.State && a.Running == b.Running && a.ChunksDone == b.ChunksDone &&
		a.ChunksTotal == b.ChunksTotal && a.Bytes == b.Bytes && a.Reason == b.Reason && a.Ailing == b.Ailing && a.FetchMS == b.FetchMS && a.Bound == b.Bound && a.Serves.Equal(b.Serves) &&
		a.RunningDeployment == b.RunningDeployment && a.RunningRestart == b.RunningRestart && reflect.DeepEqual(a.Traffic, b.Traffic) &&
		a.Fault == b.Fault && a.FaultAfterStart == b.FaultAfterStart && a.Remark == b.Remark && a.Cause == b.Cause && a.Previous == b.Previous && a.Stability == b.Stability &&
		a.UnhealthySince.Equal(b.UnhealthySince) &&
		a.ProxyErrors == b.ProxyErrors && a.ProxyErrorText == b.ProxyErrorText && a.Leaving == b.Leaving && a.User == b.User && a.RankLimits == b.RankLimits && slices.Equal(a.Kept, b.Kept) && slices.Equal(a.Distrusted, b.Distrusted)
}

// forgetApps drops reports on apps that have no goal any more. Unless there are fewer goals than before, it does so once in pollEvery.
func (b *Brain) forgetApps(before int) {
	goals := b.feed.Goals
	if len(goals) >= before && b.now.Sub(b.own.prunedAt) < pollEvery {
		return
	}
	b.own.prunedAt = b.now
	maps.DeleteFunc(b.own.apps, func(app string, _ *ownReport) bool { return !hasGoal(goals, app) })
}

func hasGoal(goals []*starling.Goal, app string) bool {
	_, found := slices.BinarySearchFunc(goals, app, func(g *starling.Goal, app string) int { return strings.Compare(g.App, app) })
	return found || slices.ContainsFunc(goals, func(g *starling.Goal) bool { return g.App == app })
}

// chooseSpeaker takes the speaker by the present view. A new one is told everything.
func (b *Brain) chooseSpeaker() {
	speaker := b.view.Speaker()
	term := b.view.words[speaker].Term
	if speaker == b.node.Name {
		term = b.word.Term
	}
	changed := term != b.own.tagTerm
	b.own.tagTerm = term
	if speaker == b.own.speaker {
		if changed {
			b.heardTerm(term)
		}
		return
	}
	b.own.speaker, b.own.term, b.own.fails = speaker, term, 0
	b.postTaken(nil) // the new speaker has no outdated reports
	b.tellAll()
}

// heardTerm takes the term of the speaker. In another one it knows nothing any more.
func (b *Brain) heardTerm(term uint64) {
	if term == 0 || term == b.own.term {
		return
	}
	again := b.own.term != 0
	b.own.term = term
	if again {
		b.tellAll()
	}
}

func (b *Brain) tellAll() {
	for _, r := range b.own.apps {
		r.fresh, r.taken = true, nil
	}
	if len(b.own.apps) == 0 {
		return
	}
	b.own.at = b.now
	if b.own.speaker != b.node.Name {
		b.own.at = b.now.Add(b.within(reportSpread))
	}
}

func (b *Brain) reportAt() time.Time {
	if b.own.sending {
		return time.Time{}
	}
	return b.own.at
}

// report tells the speaker what it has not had.
func (b *Brain) report() {
	w := &b.own
	if w.sending || w.at.IsZero() || b.now.Before(w.at) {
		return
	}
	w.at = time.Time{}
	var fresh []starling.MachineReport
	for _, app := range slices.Sorted(maps.Keys(w.apps)) {
		if r := w.apps[app]; r.fresh {
			if len(fresh) == maxReportsPerPost {
				w.at = b.now
				break
			}
			fresh = append(fresh, r.report)
			r.fresh = false
		}
	}
	if len(fresh) == 0 {
		return
	}
	w.seq = nextSeq(w.seq, b.now)
	if w.speaker == b.node.Name {
		if _, err := b.Take(b.now, b.node.Name, w.seq, fresh); err != nil {
			b.sendAgain(fresh)
		}
		return
	}
	to := b.view.living(w.speaker)
	if to == nil {
		b.sendAgain(fresh)
		return
	}
	w.sending, w.sentAt = true, b.now
	b.do(SendReports{*to, w.seq, fresh})
}

// nextSeq returns a sequence number above last. It follows the clock so that it also rises across a restart.
func nextSeq(last uint64, now time.Time) uint64 {
	return max(last+1, uint64(max(0, now.UnixMicro())))
}

func (b *Brain) sendAgain(reports []starling.MachineReport) {
	w := &b.own
	for i := range reports {
		if r := w.apps[reports[i].App]; r != nil {
			r.fresh = true
		}
	}
	w.fails++
	w.at = b.now.Add(b.backoff(w.fails, reportBackoff))
}

func (b *Brain) reportsTaken(ev ReportsTaken) {
	w := &b.own
	w.sending = false
	w.progressAt = b.now.Add(min(progressRest*b.now.Sub(w.sentAt), maxProgressRest))
	switch {
	case ev.Sent.To.Name != w.speaker: // the new one is told everything
	case ev.Err != nil:
		b.sendAgain(ev.Sent.Reports)
		b.postFailed()
	case ev.Response.Newer != 0: // a pull overtook the post, or the clock was set back across a restart
		w.seq = max(w.seq, min(ev.Response.Newer, 1<<62)) // leaves room to count on, whatever the speaker says
		b.sendAgain(ev.Sent.Reports)
	default:
		w.fails = 0
		b.postTaken(ev.Sent.Reports)
		b.heardTerm(ev.Response.Term)
	}
}
