package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/route"
	"github.com/starlingdeploy/starling/server/trail"
)

const (
	draftNewsEvery     = 250 * time.Millisecond // that grown drafts end another region's wait
	maxPeerHeaderBytes = 4 << 10
)

func (s *Server) routeTable() []handler {
	return []handler{
		handle(rpc.RouteStatus, s.serveStatus),
		handle(rpc.RouteProbe, s.serveProbe),
		handle(rpc.RouteCertificates, s.serveCertificates),
		handle(rpc.RouteRenewMember, s.serveRenewMember),
		handle(rpc.RouteUpgrade, s.serveUpgrade),
		handle(rpc.RouteRegister, s.serveRegister),
		handle(rpc.RouteRenew, s.serveRenew),
		handleNoContent(rpc.RouteLeave, s.serveLeave),
		handle(rpc.RouteFeed, s.serveFeed),
		handle(rpc.RouteCellReport, s.serveCellReport),
		handle(rpc.RouteSecrets, s.serveSecrets),
		handle(rpc.RouteLease, s.serveLease),
		handleNoContent(rpc.RouteHeartbeat, s.serveHeartbeat),
		handle(rpc.RouteJobLog, s.serveJobLog),
		handleNoContent(rpc.RouteComplete, s.serveComplete),
		handleNoContent(rpc.RouteFail, s.serveFail),
		handleNoContent(rpc.RouteBuildCache, s.serveBuildCache),
		handle(rpc.RouteHookLease, s.serveHookLease),
		handle(rpc.RouteLookLease, s.serveLookLease),
		handleNoContent(rpc.RouteLookEnd, s.serveLookEnd),
		handleNoContent(rpc.RouteHookHeartbeat, s.serveHookHeartbeat),
		handle(rpc.RouteHookLog, s.serveHookLog),
		handleNoContent(rpc.RouteHookEnd, s.serveHookEnd),
		handle(rpc.RouteWants, s.serveWants),
		handle(rpc.RouteCacheReport, s.serveCacheReport),
		handle(rpc.RouteCacheChanges, s.serveCacheChanges),
		handle(rpc.RouteMember, s.serveMember),
		handle(rpc.RouteAdmit, s.serveAdmit),
		handleNoContent(rpc.RouteAdmitHost, s.serveAdmitHost),
		handle(rpc.RouteReset, s.serveReset),
		handle(rpc.RouteMirror, s.serveMirror),
		handleNoContent(rpc.RouteRegionReports, s.serveRegionReports),
		handleNoContent(rpc.RouteIntroduce, s.serveIntroduce),
		handleNoContent(rpc.RouteVote, s.serveVote),
		handle(rpc.RouteHookGrant, s.serveHookGrant),
		handle(rpc.RoutePush, s.servePush),
		handle(rpc.RouteSecretValues, s.serveSecretValues),
		handle(rpc.RouteProof, s.serveProof),
		handle(rpc.RouteReadiness, s.serveReadiness),
		handle(rpc.RouteSubjects, s.serveSubjects),
		handle(rpc.RouteAppCounts, s.serveAppCounts),
		handle(rpc.RouteAppMachines, s.serveAppMachines),
		handle(rpc.RouteEndpoints, s.serveEndpoints),
		handle(rpc.RouteProgress, s.serveProgress),
		handle(rpc.RouteCells, s.serveCells),
		handle(rpc.RouteAccount, s.serveAccount),
		handle(rpc.RouteReadBlob, s.serveReadBlob),
		handle(rpc.RouteWhereabouts, s.serveWhereabouts),
		handle(rpc.RouteMovedHistory, newHomeOnly(s, s.movedHistory)),
		handle(rpc.RouteMovedLog, newHomeOnly(s, s.movedLog)),
		handle(rpc.RouteMovedSecret, newHomeOnly(s, s.movedSecret)),
		handle(rpc.RouteMovedHooks, newHomeOnly(s, s.movedHooks)),
		handleNoContent(trail.RouteNotes, s.serveAuditNotes),
		handle(trail.RouteBlocks, s.serveAuditBlocks),
	}
}

func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	for _, rt := range s.routeTable() {
		mux.HandleFunc(rt.Pattern, func(w http.ResponseWriter, r *http.Request) {
			if err := s.serveRoute(w, r, rt); err != nil {
				if rpc.ProblemOf(err).Status == http.StatusInternalServerError {
					s.cfg.Logger.Error("request failed", "route", rt.Pattern, "err", err)
				}
				s.Trail.NotePeer(r, err)
				rpc.WriteProblem(w, err)
			}
		})
	}
	return mux
}

// serveRoute checks the caller, passes the request on to the leader where that is
// the place, and otherwise answers it. An error is returned before anything is written.
func (s *Server) serveRoute(w http.ResponseWriter, r *http.Request, rt handler) error {
	id, passedOn, err := s.identify(r)
	if err != nil {
		return err
	}
	if rt.Role != "" && !id.Has(rt.Role) {
		return fmt.Errorf("%s is not a %s: %w", id, rt.Role, starling.ErrForbidden)
	}
	if !rt.AnyRegion && id.Region != s.cfg.Region {
		return fmt.Errorf("%s is not in region %s: %w", id, s.cfg.Region, starling.ErrForbidden)
	}
	r.Body = http.MaxBytesReader(w, r.Body, rpc.MaxBodyBytes)
	c := &caller{Identity: id}
	if rt.Leader {
		t, _ := s.leading()
		if t == nil && passedOn { // one hop is enough: our leader would ask us back
			return fmt.Errorf("%s: %w", s.cfg.Name, starling.ErrNotLeader)
		}
		for again := false; t == nil; again = true { // a poll follows one change of leader
			ctx, cancel := context.WithTimeout(r.Context(), route.LeaderTimeout/2)
			var leader string
			t, leader, err = s.findLeader(ctx)
			cancel()
			if err != nil {
				return err
			}
			if t != nil {
				break
			}
			if err := s.Router.PassOn(w, r, id, leader); again || !errors.Is(err, route.ErrLeaderChanged) {
				return err
			}
		}
		c.term = t
		if r.Pattern != rpc.RouteRegister.Pattern && s.cfg.FSM.View().Superseded(id) {
			return fmt.Errorf("another machine has taken the name %s: %w", id.Name, starling.ErrFenced)
		}
	}
	return rt.serve(w, r, c)
}

// identify returns who calls. A server of this region may speak for another node
// when it passes a request on; nobody else may.
func (s *Server) identify(r *http.Request) (id starling.Identity, passedOn bool, err error) {
	id, ok := starling.IdentityFrom(r.Context())
	if !ok {
		return id, false, fmt.Errorf("the caller is not authenticated: %w", starling.ErrForbidden)
	}
	header := r.Header.Values(rpc.HeaderPeer)
	if len(header) == 0 {
		return id, false, nil
	}
	if !id.Has(starling.RoleServer) || id.Region != s.cfg.Region {
		return id, false, fmt.Errorf("%s may not act on behalf of others: %w", id, starling.ErrForbidden)
	}
	var peer starling.Identity
	if len(header) != 1 || len(header[0]) > maxPeerHeaderBytes || json.Unmarshal([]byte(header[0]), &peer) != nil || peer.Cluster != id.Cluster || peer.Name == "" {
		return id, false, starling.Invalidf(rpc.HeaderPeer, "is not an identity of this cluster")
	}
	return peer, true, nil
}

// decode reads a JSON body of bounded size.
func decode(r *http.Request, into any) error {
	b, err := io.ReadAll(r.Body)
	if err != nil {
		var long *http.MaxBytesError
		if errors.As(err, &long) {
			return starling.Invalidf("body", "longer than %d bytes", long.Limit)
		}
		return fmt.Errorf("read the request: %w", errors.Join(starling.ErrUnavailable, err))
	}
	if err := json.Unmarshal(b, into); err != nil {
		return starling.Invalidf("body", "not valid JSON: %v", err)
	}
	return nil
}

// answer writes a JSON body.
func answer(w http.ResponseWriter, body any) error {
	b, err := json.Marshal(body)
	if err != nil {
		return fmt.Errorf("answer: %w", err)
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(b) // the caller is gone: nobody is left to tell
	return nil
}

// Blocking reads ?index= and ?wait=, the wait bounded by rpc.MaxWait.
func (c *caller) Blocking() (index uint64, wait time.Duration, err error) {
	q := c.Query
	if v := q.Get("index"); v != "" {
		if index, err = strconv.ParseUint(v, 10, 64); err != nil {
			return 0, 0, starling.Invalidf("index", "%.40q is not a number", v)
		}
	}
	if v := q.Get("wait"); v != "" {
		if wait, err = time.ParseDuration(v); err != nil {
			return 0, 0, starling.Invalidf("wait", "%.40q is not a duration", v)
		}
	}
	return index, max(0, min(wait, rpc.MaxWait)), nil
}

func (s *Server) serveStatus(_ context.Context, c *caller, _ rpc.None) (rpc.Status, error) {
	st := rpc.Status{
		Name: s.cfg.Name, Region: s.cfg.Region, Bootstrapped: s.cfg.Raft.Bootstrapped(),
		Index: s.cfg.FSM.View().Index(), Recoveries: s.cfg.FSM.View().Recoveries(),
	}
	if p, ok := s.cfg.Raft.Leader(); ok {
		st.Leader = p.Addr
	}
	t, _ := s.leading()
	st.IsLeader = t != nil
	if s.cfg.Removals != nil && c.Region == s.cfg.Region {
		st.Removed = s.cfg.Removals.Removed()
	}
	own := s.cfg.Raft.PeerStats()
	st.LastContactMS, st.LastTerm, st.LastIndex = own.LastContact.Milliseconds(), own.LastTerm, own.LastIndex
	if own.LastContact < 0 {
		st.LastContactMS = -1
	}
	return st, nil
}

func (s *Server) serveWants(ctx context.Context, c *caller, _ rpc.None) (rpc.WantsResponse, error) {
	index, wait, err := c.Blocking()
	if err != nil {
		return rpc.WantsResponse{}, err
	}
	ctx, cancel := s.whileLeading(ctx, c.term)
	defer cancel()
	return c.term.lists.Wants(c.Name, c.Query, c.term.awaitWants(ctx, index, wait)), nil
}

func (s *Server) serveCacheReport(_ context.Context, c *caller, report rpc.CacheReport) (rpc.CacheReportResponse, error) {
	if report.Name != c.Name {
		return rpc.CacheReportResponse{}, fmt.Errorf("%s cannot report for cache %.80q: %w", c, report.Name, starling.ErrForbidden)
	}
	if err := c.term.state.CacheReport(report, c.term.now()); err != nil {
		return rpc.CacheReportResponse{}, err
	}
	c.term.poke()
	return c.term.lists.Acknowledge(report), nil
}

func (s *Server) serveCacheChanges(ctx context.Context, c *caller, changes rpc.CacheChanges) (rpc.CacheReportResponse, error) {
	report, err := c.term.lists.Report(c.Name, changes)
	if err != nil {
		return rpc.CacheReportResponse{}, err
	}
	return s.serveCacheReport(ctx, c, report)
}

// awaitWants returns what the caches are to hold as soon as that is another list than the one with index, or after wait.
func (t *term) awaitWants(ctx context.Context, index uint64, wait time.Duration) rpc.Wants {
	over := time.After(wait)
	for {
		wants, news, changed := t.state.WantList.After(index)
		if news {
			return wants
		}
		select {
		case <-changed:
		case <-over:
			return wants
		case <-ctx.Done():
			return wants
		}
	}
}

// serveMirror answers as soon as there is something new, and otherwise soon enough
// for the directory and the placed list to be fresh.
func (s *Server) serveMirror(ctx context.Context, c *caller, _ rpc.None) (rpc.MirrorResponse, error) {
	index, wait, err := c.Blocking()
	if err != nil {
		return rpc.MirrorResponse{}, err
	}
	echo, err := echoOf(c.Query)
	if err != nil {
		return rpc.MirrorResponse{}, err
	}
	c.term.state.Election.Echoed(c.Region, echo, index)
	ctx, cancel := s.whileLeading(ctx, c.term)
	defer cancel()
	var batch rpc.MirrorBatch
	had := s.cfg.FSM.View().PlacedAll()
	_, grown := c.term.state.Drafts.All()
	over := time.After(min(wait, mirrorAnswerWithin))
	for waiting := true; waiting; {
		v := s.cfg.FSM.View()
		batch = c.term.state.Batch(v, index)
		if !control.EmptyMirror(&batch.Mirror) || !slices.Equal(batch.Placed, had) {
			break
		}
		select {
		case <-s.cfg.FSM.Changed(v.Index()):
			waiting = retry.Sleep(ctx, c.term.state.Dirs.BatchDelay(c.Region)) == nil
		case <-grown:
			grown, over = nil, time.After(min(wait, draftNewsEvery)) // what else grows meanwhile comes along
		case <-over:
			waiting = false
		case <-ctx.Done():
			waiting = false
		}
	}
	batch.Drafts, _ = c.term.state.Drafts.All()
	batch.Directory.Ailments = c.term.state.ToldAilments(s.cfg.FSM.View(), c.term.now())
	batch.Directory.Warnings, batch.Directory.Removed = c.term.tellWarnings(), s.cfg.FSM.View().RemovedRegions()
	batch.Directory.Links = c.term.state.Caches.Links(s.cfg.Region, c.term.now())
	batch.Standing = c.term.state.Election.Standing(s.cfg.FSM.View(), c.term.now())
	return c.term.lists.Mirror(c.Region, c.Query, batch), nil
}

func (s *Server) serveRegionReports(_ context.Context, c *caller, reports []starling.RegionReport) error {
	if len(reports) > rpc.MaxReports {
		return starling.Invalidf("reports", "%d exceeds the limit of %d", len(reports), rpc.MaxReports)
	}
	for i := range reports {
		if reports[i].Region != c.Region {
			return fmt.Errorf("%s cannot report for region %.80q: %w", c, reports[i].Region, starling.ErrForbidden)
		}
	}
	if err := c.term.state.RegionReports(s.cfg.FSM.View(), reports, c.term.now()); err != nil {
		return err
	}
	c.term.poke()
	return nil
}

// whileLeading returns a context that also ends with the term.
func (s *Server) whileLeading(ctx context.Context, t *term) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(t.ctx, cancel)
	return ctx, func() { stop(); cancel() }
}
