package route

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/control/neighbours"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
)

// Timeouts that callers share.
const (
	MirrorWait       = 2 * time.Second  // how long a request waits for a name to be mirrored
	StatusWithin     = 2 * time.Second  // one attempt to query a server for its leader
	RegionCallWithin = 10 * time.Second // a call of another region: all attempts, a mirror batch's transfer included
)

// Backoff between rounds of asking a region for its leader.
const (
	retryMin = 200 * time.Millisecond
	retryMax = 5 * time.Second
)

// Raft reports this region's leader.
type Raft interface {
	Leader() (raftnode.Peer, bool)
	Leadership() <-chan struct{} // closed at the next change of leader
}

// Config holds the dependencies of a Router. All fields but DialRegion and AwaitSilence are required.
type Config struct {
	Region, Name string
	Raft         Raft
	FSM          *raftfsm.FSM
	Transport    *http.Transport // to the control endpoints of other servers

	// DialRegion opens a control stream only if the peer is a server of the region. Nil: Transport is used.
	DialRegion func(ctx context.Context, region, addr string) (net.Conn, error)
	// AwaitSilence returns true when the server at addr ignores pings, and false when ctx ends.
	AwaitSilence func(ctx context.Context, addr string) bool
	// Leading returns the state of this server's term, nil if it does not lead, and a channel that is closed when that changes.
	Leading func() (*control.LeaderState, <-chan struct{})
	// Regions returns the configured addresses of the other regions' servers.
	Regions func() map[string][]string
	// LiveRegions lists the regions that are not lost, this one included, by name.
	LiveRegions func(raftfsm.View) []string
	// WaitView calls found with each new view until it returns true or wait has passed.
	WaitView func(ctx context.Context, wait time.Duration, found func(raftfsm.View) bool) bool

	Logger *slog.Logger
	Now    func() time.Time
}

// Router finds the leaders of regions and provides transports to them. It implements httpapi.Router.
type Router struct {
	cfg      Config
	hints    leaderHints
	suspects suspects
	failed   failedCalls
	regions  regionPools
}

// New returns a router.
func New(cfg Config) *Router {
	return &Router{cfg: cfg, regions: regionPools{pools: map[string]*http.Transport{}}}
}

// To returns a transport that sends every request to addr.
func To(transport http.RoundTripper, addr string) http.RoundTripper { return toServer{transport, addr} }

// ToLeader returns a transport to whoever leads a region, which follows changes of leader.
// It fails with ErrNotLeader if this server is that leader.
func (s *Router) ToLeader(region string) http.RoundTripper { return toLeader{s, region} }

// ToLocalLeader returns a transport to this region's leader at addr, which fails once that server is deposed.
func (s *Router) ToLocalLeader(addr string) http.RoundTripper { return toLocalLeader{s, addr} }

// ToRegion returns a transport to any responsive server of another region, for idempotent calls. dirs may be nil.
func (s *Router) ToRegion(region string, dirs *neighbours.Directories) http.RoundTripper {
	return &regionTransport{s: s, region: region, dirs: dirs}
}

// Call sends a request to the leader of another region, as AskLeader does.
func Call[Request, Response any](ctx context.Context, s *Router, region string, r rpc.Route[Request, Response], req Request) (Response, error) {
	return AskLeader(ctx, s, region, func(ctx context.Context, c *rpc.Client) (Response, error) { return r.Call(ctx, c, req) })
}
