package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/audit"
	"github.com/starlingdeploy/starling/server/notify"
)

const (
	auditEvery        = 500 * time.Millisecond
	auditAheadWithin  = 2 * time.Second // then a request goes on without its entry: a region without a leader must be mended
	auditRetryMax     = 10 * time.Second
	maxAuditRounds    = 128 // commits in one go
	maxAuditCopyBytes = 256 << 10
)

// auditing is a server's part in the audit trail.
type auditing struct {
	queue     audit.Queue
	chaining  sync.Mutex   // held from making a block to its commit
	restoring sync.RWMutex // shared by commits, so that a restore misses none
	failures  sync.Map     // why something fails now, by its subject
}

func (s *Server) audits() bool {
	_, on := s.cfg.FSM.View().AuditTrail()
	return on
}

// proposeAudited is Raft's Propose, with each command that leaves an entry saying who asked for it.
func (s *Server) proposeAudited(ctx context.Context, cmds []raftfsm.Command) ([]raftfsm.Result, error) {
	if !s.audit.restoring.TryRLock() {
		return nil, fmt.Errorf("a snapshot is being restored: %w", starling.ErrUnavailable)
	}
	defer s.audit.restoring.RUnlock()
	if !s.audits() && !slices.ContainsFunc(cmds, func(c raftfsm.Command) bool { return c.Type == raftfsm.TypeAuditEnable }) {
		return s.cfg.Raft.Propose(ctx, cmds...)
	}
	call := starling.AuditCallFrom(ctx)
	cmds = slices.Clone(cmds)
	for i := range cmds {
		if raftfsm.Audited(cmds[i].Type) {
			cmds[i].By = &call.AuditCaller
		}
	}
	results, err := s.cfg.Raft.Propose(ctx, cmds...)
	for i := range min(len(results), len(cmds)) {
		if cmds[i].By != nil && results[i].Err == nil {
			call.Recorded.Store(true)
		}
	}
	return results, err
}

// restoreAudited puts a state in place of the region's, but for the audit trail, and returns what that makes of it.
// The caller holds s.audit.restoring.
func (s *Server) restoreAudited(ctx context.Context, actor string, view raftfsm.View) (raftfsm.View, error) {
	call := starling.AuditCallFrom(ctx)
	view, err := view.WithTrailOf(s.cfg.FSM.View(), starling.AuditEntry{At: s.cfg.Now(), Action: "region.restore", Actor: actor, AuditCaller: call.AuditCaller})
	if err == nil {
		err = s.cfg.Raft.Restore(ctx, view.Index(), view.WriteSnapshot)
	}
	call.Recorded.Store(err == nil)
	return view, err
}

// NoteAudit implements httpapi.Auditor.
func (s *Server) NoteAudit(ctx context.Context, e starling.AuditEntry) {
	if !s.audits() {
		return
	}
	e.At, e.Server = s.cfg.Now().UTC(), s.cfg.Name
	s.audit.queue.Add(e)
	if e.Outcome == starling.AuditBegun {
		ctx, cancel := context.WithTimeout(ctx, auditAheadWithin)
		defer cancel()
		if err := s.flushNotes(ctx, false); err != nil {
			s.cfg.Logger.Warn("a request goes on before its audit entry is committed", "request", e.Request, "actor", e.Actor, "err", err)
		}
	}
}

// notePeer records that another process was refused for who it is.
func (s *Server) notePeer(r *http.Request, err error) {
	status := rpc.ProblemOf(err).Status
	if status != http.StatusForbidden {
		return
	}
	e := starling.AuditEntry{Action: audit.ActionPeer, Outcome: starling.AuditRefused, Status: status, Reason: starling.AuditText(err.Error())}
	e.Request = starling.AuditText(r.Method + " " + r.URL.Path)
	if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
		e.Addr = host
	}
	if id, ok := starling.IdentityFrom(r.Context()); ok {
		e.Actor = id.String()
	}
	s.NoteAudit(r.Context(), e)
}

// flushNotes brings what is queued into the log.
func (s *Server) flushNotes(ctx context.Context, all bool) error {
	ctx, cancel := context.WithTimeout(ctx, proposeWithin)
	defer cancel()
	for round := range maxAuditRounds {
		notes := s.audit.queue.Next(s.cfg.Now(), all && round < 2) // the first may be one that was under way
		if notes == nil {
			break
		}
		var err error
		if t := s.leaderTerm(); t != nil {
			_, err = s.propose(ctx, t.actor(), raftfsm.TypeAuditNote, notes)
		} else {
			err = (&rpc.Client{HTTP: &http.Client{Transport: toLeader{s, s.cfg.Region}}}).NoteAudit(ctx, notes)
		}
		if err != nil {
			return err
		}
		s.audit.queue.Done(notes)
	}
	return nil
}

func (s *Server) serveAuditNotes(w http.ResponseWriter, r *http.Request, c *caller) error {
	var notes raftfsm.AuditNotes
	if err := decode(r, &notes); err != nil {
		return err
	}
	if _, err := s.propose(r.Context(), "server:"+c.Name, raftfsm.TypeAuditNote, notes); err != nil {
		return err
	}
	return answerNothing(w)
}

// auditJob is something that is done again and again for the trail.
type auditJob struct {
	subject string
	made    uint64 // tells a stream from an earlier one of its name
}

// auditJobs lists what this server has to do now.
func (s *Server) auditJobs() map[auditJob]func(context.Context) error {
	if !s.audits() {
		return nil
	}
	v, leads := s.cfg.FSM.View(), s.leaderTerm() != nil
	jobs := map[auditJob]func(context.Context) error{{subject: "refusals"}: func(ctx context.Context) error { return s.flushNotes(ctx, false) }}
	for _, k := range v.AuditStreams() {
		if leads || k.Kind == audit.KindFile {
			jobs[auditJob{streamSubject(k), k.Made}] = s.streamer(k)
		}
	}
	if leads {
		jobs[auditJob{subject: "chain"}], jobs[auditJob{subject: "retention"}] = s.chainAudit, s.pruneAudit
		for _, region := range s.otherRegions(v) {
			jobs[auditJob{subject: "copy of " + region}] = func(ctx context.Context) error { return s.copyAudit(ctx, region) }
		}
	}
	return jobs
}

// keepAudit keeps a goroutine for each job until ctx ends.
func (s *Server) keepAudit(ctx context.Context) error {
	running := map[auditJob]func(){}
	for retry.Sleep(ctx, auditEvery) == nil {
		jobs := s.auditJobs()
		for job, stop := range running {
			if jobs[job] == nil {
				stop()
				delete(running, job)
			}
		}
		for job, do := range jobs {
			if running[job] == nil {
				running[job] = s.repeatAudit(ctx, job.subject, do)
			}
		}
	}
	for _, stop := range running {
		stop()
	}
	for notes := s.audit.queue.Next(s.cfg.Now(), true); notes != nil; notes = s.audit.queue.Next(s.cfg.Now(), true) {
		s.cfg.Logger.Warn("stopping before these audit entries are known to be committed", "entries", notes.Entries)
		s.audit.queue.Done(notes)
	}
	return ctx.Err()
}

func (s *Server) repeatAudit(ctx context.Context, subject string, do func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		defer s.audit.failures.Delete(subject)
		for pause := time.Duration(0); retry.Sleep(ctx, pause) == nil; {
			err := do(ctx)
			if err == nil || ctx.Err() != nil {
				pause = auditEvery
				s.audit.failures.Delete(subject)
				continue
			}
			pause = min(pause+auditEvery, auditRetryMax)
			if refusal, ok := errors.AsType[*notify.Refusal](err); ok {
				pause = max(pause, refusal.After)
			}
			if _, known := s.audit.failures.Swap(subject, starling.AuditText(err.Error())); !known {
				s.cfg.Logger.Warn("a part of the audit trail is held up; retrying", "subject", subject, "err", err)
			}
		}
	})
	return func() { cancel(); running.Wait() }
}

func (s *Server) auditWarnings() (out []starling.Warning) {
	for subject, why := range s.audit.failures.Range {
		out = append(out, starling.Warning{
			Kind: starling.WarningAudit, Subject: subject.(string), Text: fmt.Sprintf("audit trail, %s: %s", subject, why),
			Hint: "mend the cause, and it catches up; each region needs starling audit enable",
		})
	}
	slices.SortFunc(out, func(a, b starling.Warning) int { return strings.Compare(a.Subject, b.Subject) })
	return out
}

// chainAudit appends the entries that wait to the chain.
func (s *Server) chainAudit(ctx context.Context) error {
	s.audit.chaining.Lock()
	defer s.audit.chaining.Unlock()
	for range maxAuditRounds {
		b, err := audit.NextBlock(s.cfg.FSM.View(), s.cfg.Credentials(), s.cfg.Now())
		if b == nil || err != nil {
			return err
		}
		if _, err := s.propose(ctx, "server:"+s.cfg.Name, raftfsm.TypeAuditAppend, b); err != nil || !b.Packed {
			return err
		}
	}
	return nil
}

func (s *Server) pruneAudit(ctx context.Context) (err error) {
	if s.cfg.FSM.View().AuditExceeds(s.stateTime()) {
		_, err = s.propose(ctx, "server:"+s.cfg.Name, raftfsm.TypeAuditPrune, struct{}{})
	}
	return err
}

// copyAudit fetches what is new in another region's trail, so that this outlives that region, and
// what its copies have of the chains whose end this region lost in a restore.
func (s *Server) copyAudit(ctx context.Context, region string) error {
	t, v := s.leaderTerm(), s.cfg.FSM.View()
	trail, ok := v.AuditTrail()
	if t == nil || !ok {
		return nil
	}
	have := map[string]uint64{}
	for _, m := range append(v.AuditMarks(region), v.AuditMarks(s.cfg.Region)...) {
		have[m.Chain] = m.Last
	}
	delete(have, trail.Chain)
	call, cancel := context.WithTimeout(ctx, regionCallWithin)
	defer cancel()
	var blocks []raftfsm.AuditBlock
	there := &rpc.Client{HTTP: &http.Client{Transport: &regionTransport{s: s, region: region, dirs: t.state.Dirs}}}
	if err := there.AuditBlocks(call, have, &blocks); err != nil {
		return err
	}
	for i := range blocks {
		if err := audit.CheckBlock(s.cfg.Credentials().Trust(), &blocks[i]); err != nil {
			return err
		}
		if blocks[i].Region() != region && have[blocks[i].Chain] == 0 {
			return fmt.Errorf("it answered with chain %.120q: %w", blocks[i].Chain, starling.ErrForbidden)
		}
		if _, err := s.propose(ctx, t.actor(), raftfsm.TypeAuditAppend, &blocks[i]); err != nil {
			return err
		}
	}
	return nil
}

func (s *Server) serveAuditBlocks(w http.ResponseWriter, r *http.Request, _ *caller) error {
	var have map[string]uint64
	if err := decode(r, &have); err != nil {
		return err
	}
	if !s.audits() {
		return starling.ErrNoAudit
	}
	var blocks []*raftfsm.AuditBlock
	v, room := s.cfg.FSM.View(), int64(maxAuditCopyBytes)
	for _, m := range v.AuditMarks("") {
		if m.Region() != s.cfg.Region && have[m.Chain] < max(1, m.First-1) {
			continue
		}
		for b := range v.AuditBlocks(m.Chain, have[m.Chain]) {
			if room <= 0 {
				break
			}
			blocks, room = append(blocks, b), room-b.Bytes()
		}
	}
	return answer(w, blocks)
}

// EnableAudit implements httpapi.Auditor.
func (s *Server) EnableAudit(ctx context.Context, actor string, r starling.AuditRetention) error {
	if s.cfg.Credentials == nil {
		return fmt.Errorf("%w: server %s cannot sign an audit trail", starling.ErrConflict, s.cfg.Name)
	}
	if err := raftfsm.CheckAuditRetention(r); err != nil {
		return err
	}
	_, err := s.propose(ctx, actor, raftfsm.TypeAuditEnable, r)
	return err
}

// auditView returns the state; at a leader with all in the chain that it has answered so far.
func (s *Server) auditView(ctx context.Context) (_ raftfsm.View, err error) {
	if !s.audits() {
		err = starling.ErrNoAudit
	} else if s.leaderTerm() != nil {
		if err = s.flushNotes(ctx, true); err == nil {
			err = s.chainAudit(ctx)
		}
	}
	return s.cfg.FSM.View(), err
}

// AuditEntries implements httpapi.Auditor.
func (s *Server) AuditEntries(ctx context.Context, f starling.AuditFilter) ([]starling.AuditEntry, error) {
	v, err := s.auditView(ctx)
	if err != nil {
		return nil, err
	}
	return audit.List(ctx, v, f)
}

// ExportAudit implements httpapi.Auditor.
func (s *Server) ExportAudit(ctx context.Context, headOnly bool) (func(io.Writer) error, error) {
	v, err := s.auditView(ctx)
	if err != nil {
		return nil, err
	}
	write := audit.Export
	if headOnly {
		write = audit.Head
	}
	return func(w io.Writer) error { return write(w, v, s.cfg.Credentials(), s.cfg.Now()) }, nil
}
