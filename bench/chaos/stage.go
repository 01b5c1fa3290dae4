package chaos

import (
	"errors"
	"log/slog"
	"path/filepath"
	"sync"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/faults"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// diskBytes is the size of the tmpfs of each server and cache.
const diskBytes = 2 << 30

// ExecCommand is the hidden command of the program at Config.Self that calls
// faults.ExecTrapped with a socket, a name and a command line.
const ExecCommand = "exec-trapped"

// stage is a cluster whose servers and caches can also have slow syncs and wrong clocks. It is safe for concurrent use.
type stage struct {
	*rig.Cluster
	apis  map[*devcluster.Proc]*client.Client // of the servers
	syncs *faults.Syncs
	log   *slog.Logger

	mu     sync.Mutex
	clocks map[int]*faults.Clock // by process ID
}

// size is the world of a configuration.
func (c *Config) size() devcluster.Size {
	return devcluster.Size{Regions: c.Regions, Servers: c.Servers, Caches: c.Caches, Workers: c.Workers, Machines: c.Machines}
}

func (c *Config) plan() rig.Plan {
	disks := map[starling.Role]uint64{starling.RoleServer: diskBytes, starling.RoleCache: diskBytes}
	return rig.Plan{Bin: c.Bin, Dir: c.Dir, Size: c.size(), Tell: c.Tell, OwnHosts: true, Disks: disks,
		Prefix: func(dir string, role starling.Role, h lab.Host) []string {
			if disks[role] == 0 {
				return nil
			}
			return []string{c.Self, ExecCommand, syncSocket(dir), h.Name}
		}}
}

func syncSocket(dir string) string { return filepath.Join(dir, "syncs") }

// newStage adds to a cluster that has not started.
func newStage(c *rig.Cluster, log *slog.Logger) (s *stage, err error) {
	s = &stage{Cluster: c, apis: map[*devcluster.Proc]*client.Client{}, log: log, clocks: map[int]*faults.Clock{}}
	if s.syncs, err = faults.ListenSyncs(syncSocket(c.Dir)); err != nil {
		return nil, err
	}
	c.OnClose(func() error {
		err := s.syncs.Close()
		for _, clock := range s.clocks {
			err = errors.Join(err, clock.Close())
		}
		return err
	})
	for _, p := range c.WithRole(starling.RoleServer) {
		if s.apis[p], err = p.Client(); err != nil {
			return nil, err
		}
	}
	return s, nil
}
