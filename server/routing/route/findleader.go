package route

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/neighbours"
	"github.com/starlingdeploy/starling/server/routing/forward"
)

const (
	LeaderTimeout = forward.Timeout // how long a request of this server waits for a leader
	leaderHintFor = 2 * time.Second // how long another region's leader is remembered
	urgentSilence = 3 * time.Second // after which an urgent request gives up on a region whose servers are all silent
)

// FindLeader returns the address of this region's leader, or "" if this server leads. It
// waits until ctx ends for there to be a leader.
func (s *Router) FindLeader(ctx context.Context) (string, error) {
	for {
		elected := s.cfg.Raft.Leadership()
		state, changed := s.cfg.Leading()
		if state != nil {
			return "", nil
		}
		// A leader that is this server is about to begin its term.
		if p, ok := s.cfg.Raft.Leader(); ok && p.Name != s.cfg.Name && p.Addr != "" {
			return p.Addr, nil
		}
		select {
		case <-elected:
		case <-changed:
		case <-ctx.Done():
			return "", fmt.Errorf("region %s has no leader: %w", s.cfg.Region, starling.ErrUnavailable)
		}
	}
}

// PassOn sends a request on to the leader in the name of its caller. If the leader changes before it
// answers a GET, PassOn writes nothing and returns an error that wraps ErrLeaderChanged.
func (s *Router) PassOn(w http.ResponseWriter, r *http.Request, id starling.Identity, leader string) error {
	peer, err := json.Marshal(id)
	if err != nil {
		return fmt.Errorf("pass on: %w", err)
	}
	var changed error
	proxy := &httputil.ReverseProxy{
		Rewrite: func(pr *httputil.ProxyRequest) {
			pr.SetURL(&url.URL{Scheme: "http", Host: leader})
			pr.Out.Header.Set(rpc.HeaderPeer, string(peer))
		},
		Transport: toLocalLeader{s, leader},
		ErrorLog:  slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelDebug),
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Method == http.MethodGet && errors.Is(err, ErrLeaderChanged) {
				changed = fmt.Errorf("pass on: %w", err)
				return
			}
			var long *http.MaxBytesError
			if errors.As(err, &long) {
				err = starling.Invalidf("body", "longer than %d bytes", long.Limit)
			}
			rpc.WriteProblem(w, fmt.Errorf("pass on: %w", err))
		},
	}
	proxy.ServeHTTP(w, r)
	return changed
}

// routeOnce finds the leader of the present home. A name that this server does not know is for the
// leader of the region to look for: followers learn what was committed only later.
func (s *Router) routeOnce(ctx context.Context, app, deployment string) (http.RoundTripper, error) {
	region := s.cfg.Region
	if app != "" || deployment != "" {
		region = HomeIn(s.cfg.FSM.View(), app, deployment)
	}
	via, err := s.wayTo(ctx, cmp.Or(region, s.cfg.Region))
	if err != nil || via != nil || region != "" {
		return via, err
	}
	if region, err = s.awaitHome(ctx, app, deployment); err != nil || region == s.cfg.Region {
		return nil, err
	}
	return s.wayTo(ctx, region)
}

// wayTo returns a transport to the leader of a region, nil if that is this server.
func (s *Router) wayTo(ctx context.Context, region string) (http.RoundTripper, error) {
	if region != s.cfg.Region {
		addr, err := s.LeaderOf(ctx, region)
		if err != nil && forward.Urgent(ctx) && !errors.Is(ctx.Err(), context.Canceled) {
			return nil, starling.Advise(&forward.UnreachableError{Region: region, Err: err},
				"if %[1]s is lost, make %[2]s the home of its apps and try again: starling region takeover %[1]s", region, s.cfg.Region)
		} else if err != nil {
			return nil, err
		}
		return toRemoteLeader{s, region, addr}, nil
	}
	addr, err := s.FindLeader(ctx)
	if err != nil || addr == "" {
		return nil, err
	}
	return toLocalLeader{s, addr}, nil
}

// HomeIn returns the home of a deployment, or else of an app, "" if it is not known. What
// has ended is at home where its app is now: the region that it ended in may be lost.
func HomeIn(v raftfsm.View, app, deployment string) string {
	home := ""
	if deployment != "" {
		d, ok := v.Deployment(deployment)
		if ok && !d.Phase.Terminal() {
			return d.Home
		}
		if ok {
			app, home = d.App, d.Home
		} else if l, ok := v.Archived(deployment); ok {
			app, home = l.Head.App, l.Segment.Home
		} else {
			return ""
		}
	}
	return cmp.Or(v.HomeOf(app), home)
}

// awaitHome waits, at the leader, for a name that may be on its way in a mirror batch. The wait for an app ends
// early if no other region has it.
func (s *Router) awaitHome(ctx context.Context, app, deployment string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, MirrorWait)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	if deployment == "" {
		asking.Go(func() {
			if s.unknownElsewhere(ctx, app) {
				cancel()
			}
		})
	}
	var home string
	s.cfg.WaitView(ctx, MirrorWait, func(v raftfsm.View) bool {
		home = HomeIn(v, app, deployment)
		return home != ""
	})
	switch {
	case home != "":
		return home, nil
	case deployment != "":
		return "", fmt.Errorf("deployment %.80q: %w", deployment, starling.ErrNotFound)
	default:
		return "", fmt.Errorf("app %.80q: %w", app, starling.ErrNotFound)
	}
}

// leaderHints remembers for a moment who leads the other regions.
type leaderHints struct {
	mu    sync.Mutex
	hints map[string]leaderHint
}

type leaderHint struct {
	addr  string
	until time.Time
}

func (h *leaderHints) get(region string, now time.Time) (string, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	l, ok := h.hints[region]
	return l.addr, ok && now.Before(l.until)
}

func (h *leaderHints) put(region, addr string, until time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.hints == nil {
		h.hints = map[string]leaderHint{}
	}
	h.hints[region] = leaderHint{addr, until}
}

// LeaderOf asks the servers of another region, in turn, who leads it, until one
// knows or LeaderTimeout has passed. A leader that was silent a moment ago is believed
// only if it says so itself: the others notice its death later.
func (s *Router) LeaderOf(ctx context.Context, region string) (string, error) {
	if addr, ok := s.hints.get(region, s.cfg.Now()); ok && !s.Suspected(addr) && !forward.Urgent(ctx) {
		return addr, nil
	}
	ctx, cancel := context.WithTimeout(ctx, LeaderTimeout)
	defer cancel()
	var (
		pause    = retry.Backoff{Min: retryMin, Max: retryMax}
		last     error
		begun    = time.Now()
		answered bool
	)
	for {
		var dirs *neighbours.Directories
		if state, _ := s.cfg.Leading(); state != nil {
			dirs = state.Dirs
		}
		for _, addr := range s.suspects.last(s.ServersOf(region, dirs), s.cfg.Now()) {
			st, err := s.statusOf(ctx, region, addr)
			if err != nil {
				s.suspectUnlessCancelled(ctx, addr)
				last = err
				continue
			}
			s.suspects.clear(addr)
			answered = true
			switch {
			case st.Region != region:
				last = fmt.Errorf("server %s belongs to region %.80q", addr, st.Region)
			case st.Leader == "":
				last = fmt.Errorf("server %s has no known leader", addr)
			case s.Suspected(st.Leader):
				last = fmt.Errorf("leader %s is not responding", st.Leader)
			default:
				s.hints.put(region, st.Leader, s.cfg.Now().Add(leaderHintFor))
				return st.Leader, nil
			}
		}
		if forward.Urgent(ctx) && !answered && time.Since(begun) >= urgentSilence || pause.Wait(ctx) != nil {
			if last == nil {
				last = errors.New("no known servers")
			}
			return "", fmt.Errorf("region %s: %w: %w", region, starling.ErrUnavailable, last)
		}
	}
}

func (s *Router) statusOf(ctx context.Context, region, addr string) (rpc.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, StatusWithin)
	defer cancel()
	client := rpc.Client{HTTP: &http.Client{Transport: s.inRegion(region, addr)}}
	return client.Status(ctx)
}

// AskLeader calls the leader of another region. One that cannot answer is looked for anew the
// next time.
func AskLeader[T any](ctx context.Context, s *Router, region string, f func(context.Context, *rpc.Client) (T, error)) (out T, err error) {
	addr, err := s.LeaderOf(ctx, region)
	if err != nil {
		return out, err
	}
	ctx, cancel := context.WithTimeout(ctx, LeaderTimeout)
	defer cancel()
	out, err = f(ctx, &rpc.Client{HTTP: &http.Client{Transport: s.inRegion(region, addr)}})
	if errors.Is(err, starling.ErrUnavailable) || errors.Is(err, starling.ErrNotLeader) {
		s.hints.put(region, "", time.Time{})
	}
	return out, err
}

// ServersOf lists the QUIC addresses by which a region may be reached, the surest first.
func (s *Router) ServersOf(region string, dirs *neighbours.Directories) []string {
	var out []string
	add := func(addrs []string) {
		for _, a := range addrs {
			if a != "" && !slices.Contains(out, a) {
				out = append(out, a)
			}
		}
	}
	if dirs != nil {
		add(dirs.Servers(region))
	}
	for _, r := range s.cfg.FSM.View().Regions() {
		if r.Name == region {
			add(r.Servers)
		}
	}
	add(s.cfg.Regions()[region])
	return out
}

// RouteTo implements httpapi.Router.
func (s *Router) RouteTo(ctx context.Context, region string) (http.RoundTripper, error) {
	if !slices.Contains(s.cfg.LiveRegions(s.cfg.FSM.View()), region) {
		return nil, starling.Invalidf("home", "there is no region %.80q, or it is lost", region)
	}
	return s.wayTo(ctx, region)
}
