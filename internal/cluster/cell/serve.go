package cell

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxReportsBytes bounds the body of a member's reports.
const maxReportsBytes = 4 << 20

// Handler answers the members of the cell, and the servers of its region. The caller's
// identity must be in the request's context.
func (m *Member) Handler() http.Handler {
	mux := http.NewServeMux()
	for pattern, rt := range map[string]struct {
		role  starling.Role
		serve func(r *http.Request, caller starling.Identity) (any, error)
	}{
		rpc.RouteCellFeed:    {starling.RoleMachine, m.serveFeed},
		rpc.RouteCellReports: {starling.RoleMachine, m.serveReports},
		rpc.RouteCellPull:    {starling.RoleMachine, m.servePull},
		rpc.RouteCellSecrets: {starling.RoleMachine, m.serveSecrets},
		rpc.RouteCellTurn:    {starling.RoleMachine, m.serveTurn},
		rpc.RouteCellDisk:    {starling.RoleServer, m.serveDisk},
		rpc.RouteCellMachine: {starling.RoleServer, m.serveMachine},
		rpc.RouteCellMembers: {starling.RoleServer, m.serveMembers},
		rpc.RouteCellPush:    {starling.RoleServer, m.servePush},
		rpc.RouteCellServing: {starling.RoleServer, m.serveServing},
	} {
		refusals := &rate.Sometimes{Interval: time.Minute}
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			answer, err := any(nil), m.authorize(r, rt.role)
			if err == nil {
				err = rpc.DecompressRequest(r)
			}
			if err == nil {
				id, _ := starling.IdentityFrom(r.Context())
				limit := int64(maxReportsBytes)
				if pattern == rpc.RouteCellPush {
					limit = rpc.MaxListBytes
				}
				r.Body = http.MaxBytesReader(w, r.Body, limit)
				answer, err = rt.serve(r, id)
			}
			if err == nil {
				err = rpc.WriteJSON(w, r, answer)
			}
			if starling.IsInvalid(err) {
				refusals.Do(func() { m.log.Warn("refused a node's request", "route", pattern, "from", r.RemoteAddr, "error", err) })
			}
			if err != nil {
				rpc.WriteProblem(w, err)
			}
		})
	}
	return mux
}

func (m *Member) authorize(r *http.Request, role starling.Role) error {
	id, ok := starling.IdentityFrom(r.Context())
	switch {
	case !ok:
		return fmt.Errorf("the caller is not authenticated: %w", starling.ErrForbidden)
	case !id.Has(role):
		return fmt.Errorf("%s is not a %s: %w", id, role, starling.ErrForbidden)
	case id.Region != m.conf.Node.Region:
		return fmt.Errorf("%s is not in region %s: %w", id, m.conf.Node.Region, starling.ErrForbidden)
	case role == starling.RoleMachine && r.Header.Get(rpc.HeaderProtocol) == "":
		return m.checkVersion(id.Name)
	}
	return nil
}

// checkVersion refuses a machine that is outdated, or may be because gossip has not brought its version yet.
func (m *Member) checkVersion(machine string) error {
	m.mu.Lock()
	tags, known := m.brain.view.reserved[machine]
	m.mu.Unlock()
	switch version := tags[rpc.TagVersion]; {
	case !known:
		return fmt.Errorf("machine %s is not in gossip yet: %w", machine, starling.ErrUnavailable)
	case rpc.Outdated(version):
		return fmt.Errorf("machine %s runs %s: %w", machine, version, rpc.ErrOutdated)
	}
	return nil
}

func (m *Member) serveFeed(r *http.Request, caller starling.Identity) (any, error) {
	have, err := rpc.ParseFeedCursor(r.URL.Query())
	if err != nil {
		return nil, err
	}
	return m.answer(r.Context(), caller.Name, have)
}

func (m *Member) serveReports(r *http.Request, caller starling.Identity) (any, error) {
	b, err := io.ReadAll(r.Body)
	if err != nil {
		var long *http.MaxBytesError
		if errors.As(err, &long) {
			return nil, starling.Invalidf("body", "longer than %d bytes", long.Limit)
		}
		return nil, fmt.Errorf("read the reports: %w", errors.Join(starling.ErrUnavailable, err))
	}
	var reports []starling.MachineReport
	if err := json.Unmarshal(b, &reports); err != nil {
		return nil, starling.Invalidf("body", "not valid JSON: %v", err)
	}
	if len(reports) > rpc.MaxReports {
		return nil, starling.Invalidf("reports", "%d reports exceed the limit of %d", len(reports), rpc.MaxReports)
	}
	seq, err := strconv.ParseUint(cmp.Or(r.URL.Query().Get("seq"), "0"), 10, 63)
	if err != nil {
		return nil, starling.Invalidf("seq", "want a number from 0 to 2^63-1")
	}
	return m.take(caller.Name, r.URL.Query().Get("from"), seq, reports)
}

func (m *Member) servePull(r *http.Request, caller starling.Identity) (any, error) {
	return m.ownReports(caller.Name, r.URL.Query()["app"])
}

func (m *Member) ownReports(caller string, apps []string) (rpc.PulledReports, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.brain.AnswerPull(time.Now(), caller, apps)
}

// take refuses a sender whose name is alive at another address: it is a replaced host or a copy, or gossip has not yet
// seen it move.
func (m *Member) take(caller, from string, seq uint64, reports []starling.MachineReport) (rpc.CellReportsResponse, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := m.brain.view.living(caller); n != nil && n.Addr != from {
		return rpc.CellReportsResponse{}, fmt.Errorf("machine %s is known at %s, not at %.80q: %w", caller, n.Addr, from, starling.ErrUnavailable)
	}
	res, err := m.brain.Take(time.Now(), caller, seq, reports)
	m.nudge()
	return res, err
}

func (m *Member) serveMachine(r *http.Request, _ starling.Identity) (any, error) {
	name := r.URL.Query().Get("name")
	m.mu.Lock()
	defer m.mu.Unlock()
	one, ok := m.brain.Member(name)
	if !ok {
		return nil, fmt.Errorf("machine %.80q is not in cell %.80q: %w", name, m.brain.place.Cell, starling.ErrNotFound)
	}
	if rpc.MemberDetail(r.URL.Query().Get("detail")) == rpc.NodeOnly {
		one.Reports = nil
	}
	return one, nil
}

func (m *Member) serveMembers(*http.Request, starling.Identity) (any, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make([]rpc.CellMember, 0, len(m.brain.view.nodes))
	for i := range m.brain.view.nodes {
		one, _ := m.brain.Member(m.brain.view.nodes[i].Name)
		out = append(out, one)
	}
	return out, nil
}

func (m *Member) serveDisk(*http.Request, starling.Identity) (any, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(m.conf.DataDir, &st); err != nil {
		return nil, fmt.Errorf("read free disk space: %w", err)
	}
	return rpc.CellDisk{FreeBytes: int64(st.Bavail * uint64(st.Bsize))}, nil
}
