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
)

const (
	draftNewsEvery     = 250 * time.Millisecond // that grown drafts end another region's wait
	maxPeerHeaderBytes = 4 << 10
)

// rpcRoute says who may call a route and where it is answered.
type rpcRoute struct {
	role     starling.Role // empty: any
	foreign  bool          // callers of other regions, too
	atLeader bool
	serve    func(w http.ResponseWriter, r *http.Request, c *caller) error
}

// caller is who calls, verified, and the term that answers it.
type caller struct {
	starling.Identity
	term *term // nil on routes that any server answers
}

func (s *Server) routeTable() map[string]rpcRoute {
	return map[string]rpcRoute{
		rpc.RouteStatus:        {foreign: true, serve: s.serveStatus},
		rpc.RouteFeed:          {role: starling.RoleMachine, serve: s.serveFeed},
		rpc.RouteRegister:      {role: starling.RoleMachine, atLeader: true, serve: s.serveRegister},
		rpc.RouteLeave:         {role: starling.RoleMachine, atLeader: true, serve: s.serveLeave},
		rpc.RouteCellReport:    {role: starling.RoleMachine, atLeader: true, serve: s.serveCellReport},
		rpc.RouteMember:        {role: starling.RoleServer, atLeader: true, serve: s.serveMember},
		rpc.RouteCells:         {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveCells},
		rpc.RouteLease:         {role: starling.RoleWorker, atLeader: true, serve: s.serveLease},
		rpc.RouteHeartbeat:     {role: starling.RoleWorker, atLeader: true, serve: s.serveHeartbeat},
		rpc.RouteJobLog:        {role: starling.RoleWorker, atLeader: true, serve: s.serveJobLog},
		rpc.RouteComplete:      {role: starling.RoleWorker, atLeader: true, serve: s.serveComplete},
		rpc.RouteBuildCache:    {role: starling.RoleWorker, atLeader: true, serve: s.serveBuildCache},
		rpc.RouteFail:          {role: starling.RoleWorker, atLeader: true, serve: s.serveFail},
		rpc.RouteHookLease:     {role: starling.RoleWorker, atLeader: true, serve: s.serveHookLease},
		rpc.RouteHookGrant:     {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveHookGrant},
		rpc.RouteHookHeartbeat: {foreign: true, atLeader: true, serve: s.serveHookHeartbeat},
		rpc.RouteHookLog:       {foreign: true, atLeader: true, serve: s.serveHookLog},
		rpc.RouteHookEnd:       {foreign: true, atLeader: true, serve: s.serveHookEnd},
		rpc.RouteLookLease:     {role: starling.RoleWorker, atLeader: true, serve: s.serveLookLease},
		rpc.RouteLookEnd:       {role: starling.RoleWorker, atLeader: true, serve: s.serveLookEnd},
		rpc.RouteSubjects:      {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveSubjects},
		rpc.RouteAppCounts:     {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveAppCounts},
		rpc.RoutePush:          {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.servePush},
		rpc.RouteSecrets:       {role: starling.RoleMachine, serve: s.serveSecrets},
		rpc.RouteSecretValues:  {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveSecretValues},
		rpc.RouteAdmit:         {role: starling.RoleServer, atLeader: true, serve: s.serveAdmit},
		rpc.RouteRenew:         {role: starling.RoleMachine, serve: s.serveRenew},
		rpc.RouteRenewMember:   {serve: s.serveRenewMember},
		rpc.RouteUpgrade:       {atLeader: true, serve: s.serveUpgrade},
		rpc.RouteProbe:         {serve: s.serveProbe},
		rpc.RouteAdmitHost:     {role: starling.RoleServer, atLeader: true, serve: s.serveAdmitHost},
		rpc.RouteIntroduce:     {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveIntroduce},
		rpc.RouteCertificates:  {atLeader: true, serve: s.serveCertificates},
		rpc.RouteWants:         {role: starling.RoleCache, atLeader: true, serve: s.serveWants},
		rpc.RouteCacheReport:   {role: starling.RoleCache, atLeader: true, serve: s.serveCacheReport},
		rpc.RouteCacheChanges:  {role: starling.RoleCache, atLeader: true, serve: s.serveCacheChanges},
		rpc.RouteMirror:        {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveMirror},
		rpc.RouteReset:         {role: starling.RoleServer, atLeader: true, serve: s.serveReset},
		rpc.RouteWhereabouts:   {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveWhereabouts},
		rpc.RouteMovedHistory:  toHeir(s, s.movedHistory),
		rpc.RouteMovedLog:      toHeir(s, s.movedLog),
		rpc.RouteMovedSecret:   toHeir(s, s.movedSecret),
		rpc.RouteMovedHooks:    toHeir(s, s.movedHooks),
		rpc.RouteAuditNotes:    {role: starling.RoleServer, atLeader: true, serve: s.serveAuditNotes},
		rpc.RouteAuditBlocks:   {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveAuditBlocks},
		rpc.RouteVote:          {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveVote},
		rpc.RouteReadiness:     {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveReadiness},
		rpc.RouteReadBlob:      {role: starling.RoleServer, foreign: true, serve: s.serveReadBlob},
		rpc.RouteProof:         {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveProof},
		rpc.RouteAppMachines:   {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveAppMachines},
		rpc.RouteEndpoints:     {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveEndpoints},
		rpc.RouteAccount:       {role: starling.RoleServer, foreign: true, serve: s.serveAccount},
		rpc.RouteProgress:      {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveProgress},
		rpc.RouteRegionReports: {role: starling.RoleServer, foreign: true, atLeader: true, serve: s.serveRegionReports},
	}
}

func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	for pattern, rt := range s.routeTable() {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if err := s.serveRoute(w, r, rt); err != nil {
				if rpc.ProblemOf(err).Status == http.StatusInternalServerError {
					s.cfg.Logger.Error("request failed", "route", pattern, "err", err)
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
func (s *Server) serveRoute(w http.ResponseWriter, r *http.Request, rt rpcRoute) error {
	id, passedOn, err := s.identify(r)
	if err != nil {
		return err
	}
	if rt.role != "" && !id.Has(rt.role) {
		return fmt.Errorf("%s is not a %s: %w", id, rt.role, starling.ErrForbidden)
	}
	if !rt.foreign && id.Region != s.cfg.Region {
		return fmt.Errorf("%s is not in region %s: %w", id, s.cfg.Region, starling.ErrForbidden)
	}
	r.Body = http.MaxBytesReader(w, r.Body, rpc.MaxBodyBytes)
	c := &caller{Identity: id}
	if rt.atLeader {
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
		if r.Pattern != rpc.RouteRegister && s.cfg.FSM.View().Superseded(id) {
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
	return answerBytes(w, b)
}

func answerBytes(w http.ResponseWriter, b []byte) error {
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(b) // the caller is gone: nobody is left to tell
	return nil
}

func answerNothing(w http.ResponseWriter) error {
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// blocking reads ?index= and ?wait=, the wait bounded by rpc.MaxWait.
func blocking(r *http.Request) (index uint64, wait time.Duration, err error) {
	q := r.URL.Query()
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

func (s *Server) serveStatus(w http.ResponseWriter, _ *http.Request, c *caller) error {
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
	return answer(w, st)
}

func (s *Server) serveWants(w http.ResponseWriter, r *http.Request, c *caller) error {
	index, wait, err := blocking(r)
	if err != nil {
		return err
	}
	ctx, cancel := s.whileLeading(r.Context(), c.term)
	defer cancel()
	return answer(w, c.term.lists.Wants(c.Name, r.URL.Query(), c.term.awaitWants(ctx, index, wait)))
}

func (s *Server) serveCacheReport(w http.ResponseWriter, r *http.Request, c *caller) error {
	var report rpc.CacheReport
	if err := decode(r, &report); err != nil {
		return err
	}
	return recordCacheReport(w, c, report)
}

func (s *Server) serveCacheChanges(w http.ResponseWriter, r *http.Request, c *caller) error {
	var changes rpc.CacheChanges
	if err := decode(r, &changes); err != nil {
		return err
	}
	report, err := c.term.lists.Report(c.Name, changes)
	if err != nil {
		return err
	}
	return recordCacheReport(w, c, report)
}

func recordCacheReport(w http.ResponseWriter, c *caller, report rpc.CacheReport) error {
	if report.Name != c.Name {
		return fmt.Errorf("%s cannot report for cache %.80q: %w", c, report.Name, starling.ErrForbidden)
	}
	if err := c.term.state.CacheReport(report, c.term.now()); err != nil {
		return err
	}
	c.term.poke()
	return answer(w, c.term.lists.Acknowledge(report))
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
func (s *Server) serveMirror(w http.ResponseWriter, r *http.Request, c *caller) error {
	index, wait, err := blocking(r)
	if err != nil {
		return err
	}
	echo, err := echoOf(r)
	if err != nil {
		return err
	}
	c.term.state.Election.Echoed(c.Region, echo, index)
	ctx, cancel := s.whileLeading(r.Context(), c.term)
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
	return answer(w, c.term.lists.Mirror(c.Region, r.URL.Query(), batch))
}

func (s *Server) serveRegionReports(w http.ResponseWriter, r *http.Request, c *caller) error {
	var reports []starling.RegionReport
	if err := decode(r, &reports); err != nil {
		return err
	}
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
	return answerNothing(w)
}

// whileLeading returns a context that also ends with the term.
func (s *Server) whileLeading(ctx context.Context, t *term) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(t.ctx, cancel)
	return ctx, func() { stop(); cancel() }
}
