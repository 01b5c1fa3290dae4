package agent

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/cluster/turns"
	"github.com/starlingdeploy/starling/internal/host/cpuload"
	"github.com/starlingdeploy/starling/internal/telemetry/tracing"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// Leader is whom a machine asks for goals and tells how it stands; *cell.Member is one.
// It may be slow and may fail: the agent retries with back-off.
type Leader interface {
	// Goals returns the goals in force once they are newer than index, or after wait.
	Goals(ctx context.Context, index uint64, wait time.Duration) (rpc.Goals, error)
	// ReportMachine delivers reports.
	ReportMachine(ctx context.Context, reports []starling.MachineReport) error
}

// Members is the region's membership; *membership.Pool is one.
type Members interface {
	Members() []starling.Node // self included, dead ones with Alive false
	Changed() <-chan struct{} // closed at the next change
}

// BlobDial opens a stream to the blob server of a cache or a machine.
type BlobDial func(ctx context.Context, addr string) (net.Conn, error)

// SwarmDial opens a link to a machine, and says who answered.
type SwarmDial func(ctx context.Context, addr string) (net.Conn, starling.Identity, error)

// Accept waits for the next stream that another process opens. It fails when ctx ends.
type Accept func(ctx context.Context) (net.Conn, starling.Identity, error)

// VerifyFunc checks the signature of a manifest's envelope and that the manifest's
// digest is want. It returns the manifest and its exact bytes.
type VerifyFunc func(envelope []byte, want starling.Digest) (m *starling.Manifest, payload []byte, err error)

// SecretsFunc returns values of an app's secrets, given their versions by name. ErrForbidden and ErrConflict say that
// there are none for this machine, or none any more; after other errors it may be asked again.
type SecretsFunc func(ctx context.Context, app string, versions map[string]uint64) (map[string][]byte, error)

// Config makes an Agent. All fields but Env, Secrets, the caps, Logger and Trace are needed.
type Config struct {
	Node    starling.Node
	DataDir string
	Env     map[string]string // of the releases' processes; nil: only what Starling adds

	Leader  Leader
	Members Members
	Speaker func() string // names the cell's speaker, which gets no children in the trees; may be nil

	DialBlob    BlobDial
	DialSwarm   SwarmDial
	AcceptBlob  Accept // nil: the process serves Agent.Source itself
	AcceptSwarm Accept
	Verify      VerifyFunc

	FaultChanged func(starling.NodeFault) // gets each new result of the self-test; may be nil

	Secrets SecretsFunc // nil: releases that name secrets are refused
	Turn    turns.Ask   // nil: max_unavailable has no effect

	// Upgrade makes the binary in a release's directory the agent's own, and returns once that runs and is healthy. It may
	// restart the process, after which it is called again. Nil: upgrades are refused.
	Upgrade func(ctx context.Context, dir, attempt string) error

	// VerifyAttestation verifies the statement of a build. Nil: releases that demand provenance are refused.
	VerifyAttestation func(attestation []byte, artifact starling.Digest) (*starling.Attestation, error)

	UploadBytesPerSecond   int64 // on the wire, for chunks to other machines; 0: no cap
	DownloadBytesPerSecond int64 // on the wire, for chunks from caches and machines; 0: no cap

	// Keeper is the program, with its arguments, that calls KeepRelease: each release that has a run command gets a
	// process of it, and outlives the agent. Nil: releases are children of this process, and end with the agent.
	Keeper    []string
	KeeperEnv []string // all that keepers have for variables of their own

	// Root is a folder around DataDir that nothing but Starling uses; empty: DataDir. It and those below are opened for users that
	// apps run as to go through.
	Root string

	// AppUsers gives each app that has a run command and names no user one of its own, without rights, if the agent is root.
	AppUsers bool
	// AppUsersExplicit says that the agent file sets AppUsers, so an earlier agent may have had it too.
	AppUsersExplicit bool
	// UserAccounts adds those users to the host's /etc/passwd and /etc/group.
	UserAccounts bool

	// ContainerRuntime is the program that runs images. Empty: runc or crun from PATH.
	ContainerRuntime string

	// Ports is the range out of which apps get ports that ask for no other; empty: DefaultPorts.
	Ports string

	// Systemd puts keepers and proxies into transient scopes, and lets BeforeStop ask whether the host is shutting down.
	Systemd bool

	// SystemBus is the D-Bus address at which systemd is asked for units; empty: the system's bus.
	SystemBus string

	Logger *slog.Logger       // nil: none
	Trace  func(swarm.Record) // nil: none; called by the loop with every step of the swarm's brain

	restAfter time.Duration // tests'; 0: defaultRestAfter

	standbyWithoutCheck time.Duration // for tests; see native.Config

	Tracer *tracing.Tracer // nil: no spans
	Load   *cpuload.Gauge  // of this process; may be nil
}

// minCappedInFlightBytes lets a capped machine ask for two chunks of any size at once.
const minCappedInFlightBytes = 2 * starling.MaxChunkBytes

// maxEventQueueEvents is how many events of workers may wait for the loop; then they wait.
const maxEventQueueEvents = 256

func (c *Config) check() error {
	for _, f := range []struct {
		name    string
		missing bool
	}{
		{"node.name", c.Node.Name == ""}, {"data_dir", c.DataDir == ""}, {"leader", c.Leader == nil},
		{"members", c.Members == nil}, {"dial_blob", c.DialBlob == nil}, {"dial_swarm", c.DialSwarm == nil},
		{"accept_swarm", c.AcceptSwarm == nil}, {"verify", c.Verify == nil},
	} {
		if f.missing {
			return starling.Invalidf("agent."+f.name, "is missing")
		}
	}
	if c.UploadBytesPerSecond < 0 || c.DownloadBytesPerSecond < 0 {
		return starling.Invalidf("agent.limits", "limits must not be negative")
	}
	if c.Ports == "" {
		c.Ports = DefaultPorts
	}
	if _, _, err := parsePorts(c.Ports); err != nil {
		return err
	}
	dir, err := filepath.Abs(c.DataDir)
	if err != nil {
		return starling.Invalidf("agent.DataDir", "%v", err)
	}
	c.DataDir = dir
	if c.Root, err = filepath.Abs(cmp.Or(c.Root, dir)); err != nil {
		return starling.Invalidf("agent.Root", "%v", err)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// maxInFlightBytes is how much the brain may ask for at once, 0 for its own bound.
// Under a cap it is about what may come in a second: what is asked for beyond that
// would take up slots of others that could send to somebody else, and be ahead of
// what is more urgent.
func maxInFlightBytes(downloadBytesPerSecond int64) int64 {
	if downloadBytesPerSecond == 0 {
		return 0
	}
	return min(max(downloadBytesPerSecond, minCappedInFlightBytes), swarm.DefaultInFlightBytes)
}
