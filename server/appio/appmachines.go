package appio

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/cells"
	"github.com/starlingdeploy/starling/server/routing/route"
)

// machineRef identifies a machine by region and name.
type machineRef struct{ region, machine string }

func (s machineRef) String() string { return s.region + "/" + s.machine }

const (
	machineCacheTTL = 2 * time.Second // lifetime of a cached machine list: scanning a large fleet is slow
	maxCachedApps   = 256             // apps with a cached machine list
)

// AskWithin is the timeout of a query to a relay or a region.
const AskWithin = 2 * time.Second

// machineCache briefly caches each app's machines, in the leader's memory, for one term.
type machineCache struct {
	mu   sync.Mutex
	apps map[string]cachedMachines
}

type cachedMachines struct {
	rpc.AppMachines
	goal *starling.Goal
	at   time.Time
}

// of returns the cached machines of a goal's process, or calls find. Concurrent callers wait for its result.
func (b *machineCache) of(g *starling.Goal, process string, now time.Time, find func() (rpc.AppMachines, error)) (rpc.AppMachines, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if was, ok := b.apps[g.App+"/"+process]; ok && was.goal == g && now.Sub(was.at) < machineCacheTTL {
		return was.AppMachines, nil
	}
	found, err := find()
	if err != nil {
		return found, err
	}
	if b.apps == nil || len(b.apps) >= maxCachedApps {
		b.apps = map[string]cachedMachines{}
	}
	b.apps[g.App+"/"+process] = cachedMachines{found, g, now}
	return found, nil
}

// AppMachines returns the machines in this region that are to run an app, or one of its processes. If machine is set, it reports only whether that
// machine exists here and is alive.
func (t *Term) AppMachines(v raftfsm.View, app, process, machine string) (rpc.AppMachines, error) {
	if machine != "" {
		m, known := v.Machine(machine)
		if !known {
			return rpc.AppMachines{}, nil
		}
		switch t.state.Cells.PresenceOf(m, t.now()) {
		case cells.Present:
			return rpc.AppMachines{Total: 1, Machines: []string{machine}}, nil
		case cells.Down:
			return rpc.AppMachines{Dead: []string{machine}}, nil
		}
		return rpc.AppMachines{}, t.state.ErrUninformed()
	}
	g, ok := v.Goal(app)
	if !ok {
		return rpc.AppMachines{}, nil
	}
	if !t.state.Cells.Known(t.now()) {
		return rpc.AppMachines{}, t.state.ErrUninformed()
	}
	return t.machineLists.of(g, process, t.now(), func() (rpc.AppMachines, error) {
		sel, err := starling.StoredSelector(g.Deploy.ProcessPlacement(process))
		if err != nil {
			return rpc.AppMachines{}, fmt.Errorf("targets of app %s: %w: %w", app, starling.ErrConflict, err)
		}
		names := t.state.Cells.Chosen(sel)
		if whole, _ := starling.StoredSelector(g.Deploy.Placement()); len(names) == 0 && len(t.state.Cells.Chosen(whole)) == 0 { // the app is stopped or moving: its output is on its former targets
			names = t.state.Cells.Chosen(g.FormerTargets())
		}
		return rpc.AppMachines{Total: len(names), Machines: names[:min(len(names), rpc.MaxAppMachines)]}, nil
	})
}

// machinesOf queries regions for the machines of an app or of one of its processes, or for one named machine. If none is available, the error
// gives the reason and a hint.
func (s *Service) machinesOf(ctx context.Context, app, process, region, machine string) (found []machineRef, total int, silent []string, err error) {
	v := s.replica.View()
	if _, ok := v.App(app); !ok {
		return nil, 0, nil, errNoApp(app)
	}
	regions := s.replica.LiveRegions(v)
	if region != "" {
		if !slices.Contains(regions, region) {
			return nil, 0, nil, starling.Advise(fmt.Errorf("region %.80q: %w", region, starling.ErrNotFound), "use one of %s", strings.Join(regions, ", "))
		}
		regions = []string{region}
	}
	ctx, cancel := context.WithTimeout(ctx, AskWithin)
	defer cancel()
	said, errs := make([]rpc.AppMachines, len(regions)), make([]error, len(regions))
	var wg sync.WaitGroup
	for i, name := range regions {
		wg.Go(func() { said[i], errs[i] = s.appMachinesIn(ctx, name, app, process, machine) })
	}
	wg.Wait()
	var dead []string
	for i, name := range regions {
		if errs[i] != nil {
			silent = append(silent, name)
		}
		total += said[i].Total
		for _, m := range said[i].Machines {
			found = append(found, machineRef{name, m})
		}
		for _, m := range said[i].Dead {
			dead = append(dead, name+"/"+m)
		}
	}
	switch {
	case machine != "" && len(found) > 1:
		return nil, 0, nil, starling.WithHint("region", "name the region", "machine %s exists in both %s and %s", machine, found[0].region, found[1].region)
	case len(found) > 0:
		return found, total, silent, nil
	case len(dead) > 0:
		return nil, 0, nil, starling.Advise(fmt.Errorf("machine %s is not alive: %w", strings.Join(dead, ", "), starling.ErrUnavailable), "starling node status %s shows since when; or try another machine", machine)
	case len(silent) > 0:
		return nil, 0, nil, fmt.Errorf("no response from region %s: %w: %w", strings.Join(silent, ", "), starling.ErrUnavailable, errors.Join(errs...))
	case machine != "":
		return nil, 0, nil, starling.Advise(fmt.Errorf("machine %.80q: %w", machine, starling.ErrNotFound), "starling node status lists the machines of a region")
	}
	if g, ok := v.Goal(app); !ok || g.Deleted {
		return nil, 0, nil, starling.Advise(fmt.Errorf("app %s is not running anywhere: it was never deployed: %w", app, starling.ErrConflict), "deploy it first: starling deploy %s", app)
	}
	if g, _ := v.Goal(app); g.Deploy.ProcessPlacement(process) != g.Deploy.Placement() {
		return nil, 0, nil, starling.Advise(fmt.Errorf("process %s of app %s has no machine in service: %w", process, app, starling.ErrConflict), "starling node status lists the machines")
	}
	return nil, 0, nil, starling.Advise(fmt.Errorf("app %s is not running anywhere: no live machine matches its targets: %w", app, starling.ErrConflict), "starling app show %s shows its targets, and starling node status lists the machines", app)
}

func (s *Service) appMachinesIn(ctx context.Context, region, app, process, machine string) (rpc.AppMachines, error) {
	if t := s.leaderTerm(); t != nil && region == s.replica.Region {
		return t.AppMachines(s.replica.View(), app, process, machine)
	}
	client := rpc.Client{HTTP: &http.Client{Transport: s.replica.Router.ToLeader(region)}}
	return client.AppMachines(ctx, app, process, machine)
}

// askMachine sends a request about an app to a machine: directly in this region, otherwise through a server of the
// machine's region. It connects on demand, for the duration of the request.
func (s *Service) askMachine(ctx context.Context, app *subject, at machineRef, pattern string, q url.Values, body io.Reader) (*rpc.Lines, error) {
	if err := s.checkCurrent(app); err != nil {
		return nil, err
	}
	app.ref.AddTo(q)
	q.Set(privacyParameter, app.privacy)
	lines, err := s.askAt(ctx, at, pattern, q, body)
	if err != nil {
		return nil, fmt.Errorf("machine %s: %w", at, err)
	}
	return lines, nil
}

func (s *Service) askAt(ctx context.Context, at machineRef, pattern string, q url.Values, body io.Reader) (*rpc.Lines, error) {
	if at.region == s.replica.Region {
		return s.askHere(ctx, at.machine, pattern, q, body)
	}
	addr, err := s.replica.Router.LeaderOf(ctx, at.region) // any server could; the leader is known to be alive
	if err != nil {
		return nil, err
	}
	return s.appClient(addr).Stream(ctx, rpc.ViaServer, pattern, q, body)
}

func (s *Service) appClient(addr string) *rpc.Client {
	return &rpc.Client{HTTP: &http.Client{Transport: route.To(s.toApps, addr)}}
}

// askHere sends a request to a machine of this region.
func (s *Service) askHere(ctx context.Context, machine, pattern string, q url.Values, body io.Reader) (*rpc.Lines, error) {
	if s.toApps == nil {
		return nil, fmt.Errorf("server %s cannot query machines: %w", s.replica.Name, starling.ErrUnavailable)
	}
	node, err := s.cfg.Machine(ctx, machine)
	if err != nil {
		return nil, err
	}
	if !node.Alive {
		return nil, fmt.Errorf("it is not alive: %w", starling.ErrUnavailable)
	}
	lines, err := s.appClient(node.Addr).Stream(ctx, "", pattern, q, body)
	if errors.Is(err, syscall.ECONNRESET) && strings.HasPrefix(pattern, http.MethodGet) { // the agent has restarted since the last request
		return s.appClient(node.Addr).Stream(ctx, "", pattern, q, nil)
	}
	return lines, err
}

// Handler forwards requests from other regions' servers to this region's machines. The caller's identity must be in
// the request's context.
func (s *Service) Handler() http.Handler {
	mux := http.NewServeMux()
	for _, pattern := range []string{rpc.RouteMachineApp, rpc.RouteMachineOutput, rpc.RouteMachineRun, rpc.RouteMachineClean, rpc.RouteMachineJobRun, rpc.RouteMachineJobOutput} {
		method, path, _ := strings.Cut(pattern, " ")
		mux.HandleFunc(method+" "+rpc.ViaServer+path, func(w http.ResponseWriter, r *http.Request) {
			if err := s.forwardToMachine(w, r, pattern); err != nil {
				rpc.WriteProblem(w, err)
			}
		})
	}
	return mux
}

func (s *Service) forwardToMachine(w http.ResponseWriter, r *http.Request, pattern string) error {
	id, ok := starling.IdentityFrom(r.Context())
	if !ok || !id.Has(starling.RoleServer) {
		return fmt.Errorf("%s is not a server: %w", id, starling.ErrForbidden)
	}
	machine := r.URL.Query().Get("machine")
	if err := starling.CheckName("machine", machine); err != nil {
		return err
	}
	rc := http.NewResponseController(w)
	if err := rc.EnableFullDuplex(); err != nil {
		return fmt.Errorf("pass on: %w", err)
	}
	defer func() {
		_ = rc.SetReadDeadline(time.Now()) // avoids waiting for the rest of the body; a closed connection needs no deadline
	}()
	query := r.URL.Query()
	if err := s.checkForwarded(query); err != nil {
		return err
	}
	lines, err := s.askHere(r.Context(), machine, pattern, r.URL.Query(), r.Body)
	if err != nil {
		return err
	}
	defer lines.Close()
	out := rpc.WriteLines(w)
	defer out.End()
	for {
		line, err := lines.Raw()
		if err == nil {
			err = s.checkForwarded(query) // the app may have become private
		}
		if err != nil {
			if !errors.Is(err, io.EOF) {
				panic(http.ErrAbortHandler) // so that the client detects the truncation
			}
			return nil
		}
		if out.Raw(line) != nil {
			return nil // the reader is gone
		}
	}
}
