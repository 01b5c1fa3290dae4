package fullcell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/bench/rig/memnet"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/node/upgrade"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

// host is a computer with one agent.
type host struct {
	name, dir string
	role      starling.Role
	rack      int
	ip        netip.Addr
	defect    defect

	network *memnet.Host // of the current boot
	stop    context.CancelFunc
	stopped chan struct{}

	// Guarded by truth.mu.
	away      bool // off, or beyond the partition
	off       bool
	returned  time.Time // when it was last away
	fetchedAt time.Time
}

// addHost writes a new host's certificate and keys.
func (c *cluster) addHost(role starling.Role, rack int) (*host, error) {
	c.lastIP = c.lastIP.Next()
	c.added[role]++
	h := &host{name: fmt.Sprintf("%s-%04d", role, c.added[role]), role: role, rack: rack, ip: c.lastIP}
	h.dir = filepath.Join(c.Dir, h.name)
	cert, key, err := c.ca.Issue(pki.Request{Name: h.name, Region: region, Roles: []starling.Role{role}, TTL: 30 * 24 * time.Hour}, time.Now())
	if err = cmp.Or(err, os.Mkdir(h.dir, 0o700)); err != nil {
		return nil, err
	}
	for name, content := range map[string][]byte{"ca.pem": c.ca.CertPEM(), "node.pem": cert, "node-key.pem": key, "upgrade.pem": c.upgradePublic} {
		err = cmp.Or(err, os.WriteFile(filepath.Join(h.dir, name), content, 0o600))
	}
	return h, err
}

func (c *cluster) agentConfig(h *host) *node.Config {
	file := func(name string) string { return filepath.Join(h.dir, name) }
	conf := &node.Config{
		Name: h.name, Region: region, Rack: fmt.Sprint("rack-", h.rack), DataDir: file("data"), Bind: h.ip.String(),
		TLS: &node.TLSBlock{CA: file("ca.pem"), Cert: file("node.pem"), Key: file("node-key.pem")},
	}
	if slices.Contains(c.Steps, "upgrade") { // it adds a ninth gossip tag, which doubles Serf's map for each member
		conf.Upgrade = &node.UpgradeBlock{PublicKey: file("upgrade.pem")}
	}
	var servers []string
	for _, s := range c.servers {
		servers = append(servers, s.ip.String())
	}
	switch h.role {
	case starling.RoleMachine:
		conf.Machine = &node.MachineBlock{Enabled: true, AppUsers: new(false)}
		for _, s := range servers {
			conf.Servers = append(conf.Servers, s+":7471")
		}
		return conf
	case starling.RoleServer:
		conf.Server = &node.ServerBlock{Enabled: true, BootstrapExpect: len(servers), Cells: &node.CellsBlock{Quiet: "24h"}} // or a full cell is split
		conf.HTTP = &node.HTTPBlock{Bind: "127.0.0.1", TLS: new(false), ACL: new(false)}
	default:
		conf.Cache = &node.CacheBlock{Enabled: true}
	}
	conf.Join, conf.Gossip = servers, &node.GossipBlock{Key: c.gossipKey}
	return conf
}

// powerOn starts agents, each after a random delay of up to bootSpread.
func (c *cluster) powerOn(hosts []*host) {
	for _, h := range hosts {
		ctx, stop := context.WithCancel(c.ctx)
		network, stopped, delay := c.network.Boot(h.ip), make(chan struct{}), time.Duration(c.rng.Int64N(int64(bootSpread))).Truncate(memnet.Tick)
		h.network, h.stop, h.stopped = network, stop, stopped
		c.truth.set(h, false, false)
		go func() {
			defer close(stopped)
			time.Sleep(delay)
			err := upgrade.ErrRestart
			for errors.Is(err, upgrade.ErrRestart) {
				err = c.runAgent(ctx, h, network)
			}
			if ctx.Err() == nil {
				c.abort(fmt.Errorf("the agent of %s ended: %v", h.name, err))
			}
		}()
	}
}

// runAgent runs an agent as the binary that a launcher would choose.
func (c *cluster) runAgent(ctx context.Context, h *host, network *memnet.Host) error {
	conf := c.agentConfig(h)
	state, err := upgrade.In(conf.DataDir).State()
	if err = cmp.Or(err, conf.Finish()); err != nil {
		return err
	}
	if state.Trial != nil {
		state.Current = state.Trial.Binary
	}
	program := upgrade.Program{Digest: func() (starling.Digest, error) { return state.Current, nil }, Launched: !state.Current.IsZero()}
	conf.Embed(node.Embedding{Network: network, Program: program})
	return node.Run(ctx, conf, slog.New(logWatcher{c.log, &c.truth, h, ctx}).With("host", h.name), nil)
}

// powerOff disconnects hosts before it stops their agents, so that no peer hears of it.
func (c *cluster) powerOff(hosts []*host) {
	for _, h := range hosts {
		h.network.PowerOff()
		c.truth.set(h, true, true)
	}
	for _, h := range hosts {
		h.stop()
	}
}

func awaitStopped(hosts []*host) {
	for _, h := range hosts {
		<-h.stopped
	}
}

func (h *host) current(app string) string { return filepath.Join(h.apps(), app, "current") }

// traffic returns the bytes that hosts have sent and received since they were turned on.
func traffic(hosts ...*host) (sent, received float64) {
	for _, h := range hosts {
		t := h.network.Traffic()
		sent, received = sent+float64(t.UDPOut+t.TCPOut), received+float64(t.UDPIn+t.TCPIn)
	}
	return sent, received
}
