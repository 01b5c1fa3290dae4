package trail

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/audit"
	"github.com/starlingdeploy/starling/server/auth/seal"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/notify"
	"github.com/starlingdeploy/starling/server/routing/route"
)

// Raft is the log in which the trail is kept.
type Raft interface {
	Propose(ctx context.Context, cmds ...raftfsm.Command) ([]raftfsm.Result, error)
	Restore(ctx context.Context, index uint64, write func(io.Writer) error) error
}

// Config holds the dependencies of a Trail.
type Config struct {
	Region, Name string
	Dir          string // where file streams are written
	Raft         Raft
	FSM          *raftfsm.FSM
	Sealer       *seal.Sealer
	Router       *route.Router
	Poster       *notify.Poster

	// Credentials sign the trail. Nil: it cannot be enabled.
	Credentials func() *pki.Credentials
	// Propose commits one command at the leader, after the server's checks. It ends in Trail.Propose.
	Propose func(ctx context.Context, actor string, t raftfsm.Type, payload any) (raftfsm.Result, error)
	// Leader returns the state of this server's term, or nil if it does not lead.
	Leader func() *control.LeaderState
	// OtherRegions lists the regions whose trails are copied.
	OtherRegions func(raftfsm.View) []string
	// StateTime is the time that a command would carry if it were proposed now.
	StateTime func() time.Time

	Logger *slog.Logger
	Now    func() time.Time
}

// Trail is a server's part in the audit trail. It implements httpapi.Auditor.
type Trail struct {
	cfg       Config
	queue     audit.Queue
	chaining  sync.Mutex   // held from making a block to its commit
	restoring sync.RWMutex // shared by commits, so that a restore misses none
	failures  sync.Map     // current error of each failing job, by subject
}

// New returns a trail whose background jobs start with Run.
func New(cfg Config) *Trail { return &Trail{cfg: cfg} }

// PauseCommits waits for the commits in progress, and makes Propose refuse new ones until resume is called.
func (s *Trail) PauseCommits() (resume func()) {
	s.restoring.Lock()
	return s.restoring.Unlock
}

// actor names this server in the commands that it proposes.
func (s *Trail) actor() string { return "server:" + s.cfg.Name }

// The trail's internal routes. They are declared here because package rpc does not import raftfsm.
var (
	// RouteNotes asks the leader to commit a follower's entries.
	RouteNotes = rpc.Route[raftfsm.AuditNotes, rpc.None]{Pattern: "POST /rpc/v1/audit/notes", Role: starling.RoleServer, Leader: true}
	// RouteBlocks returns the blocks after the given positions, of the region's own chains and of those that the request names.
	RouteBlocks = rpc.Route[map[string]uint64, []raftfsm.AuditBlock]{Pattern: "POST /rpc/v1/audit/blocks", Role: starling.RoleServer, AnyRegion: true, Leader: true}
)
