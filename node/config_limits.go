package node

import (
	"cmp"
	"os"
	"runtime"
	"time"

	"github.com/starlingdeploy/starling/internal/config/units"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// LimitsBlock limits the chunk transfer rates of the machine and cache roles, each separately, in bits per second on
// the wire. It also limits the cores that the process may use.
type LimitsBlock struct {
	Upload   string `hcl:"upload,optional"` // e.g. 1Gbit
	Download string `hcl:"download,optional"`
	Cores    int    `hcl:"cores,optional"` // default: 1 if machine is the only role, otherwise all
}

// TuningBlock holds transport settings that only unusual kernels or networks need.
type TuningBlock struct {
	TCP             bool   `hcl:"tcp,optional"` // chunks within the region over TLS and TCP
	DisableGRO      bool   `hcl:"disable_gro,optional"`
	ReceiveCoalesce string `hcl:"receive_coalesce,optional"` // e.g. 500us: fewer wake-ups on slow links
	StreamWindow    string `hcl:"stream_window,optional"`    // e.g. 1MiB: a fixed limit instead of the adaptive window
}

func (c *Config) readLimits(s *settings) (err error) {
	// A machine's agent shares its host with apps. On one core a transfer costs less CPU, because there are no
	// cross-core wake-ups.
	if s.onlyMachine && os.Getenv("GOMAXPROCS") == "" {
		s.cores = 1
	}
	if c.Limits == nil {
		return nil
	}
	if c.Limits.Cores < 0 {
		return starling.Invalidf("limits.cores", "%d is negative", c.Limits.Cores)
	}
	if c.Limits.Cores > 0 {
		s.cores = c.Limits.Cores
	}
	if s.uploadBytesPerSecond, err = units.ParseRate("limits.upload", c.Limits.Upload); err != nil {
		return err
	}
	s.downloadBytesPerSecond, err = units.ParseRate("limits.download", c.Limits.Download)
	return err
}

// bulkCoalesce is how long a process that transfers bulk data and does not run Raft may delay reads to batch
// packets, which reduces wake-ups.
const bulkCoalesce = 2 * time.Millisecond

// swarmWindowBytes is a machine's initial receive window for each source. A machine fetches from several peers in
// its region at once, and their queues should stay short. This window allows 32 MB/s from each at a round trip of 4
// ms. QUIC's windows of megabytes would fill the links' queues and delay requests and announcements: at 200 Mbit/s a
// distribution took 4 % longer with them, and the caches sent 1.06 copies instead of 1.00.
const swarmWindowBytes = 128 << 10

// swarmPace returns the stream window and the pause between reads for a machine with that many cores; 0 means
// GOMAXPROCS. A peer can send at most one window per pause, so the single-core values would leave additional cores
// idle. Hosts that are given more cores are assumed to have fast links, whose queues a larger window does not fill.
func swarmPace(cores int) (windowBytes int, coalesce time.Duration) {
	cores = cmp.Or(cores, runtime.GOMAXPROCS(0))
	return swarmWindowBytes * min(cores*cores, 32), bulkCoalesce / time.Duration(cores)
}

func (c *Config) readTuning(s *settings) (err error) {
	if s.server == nil {
		s.receiveCoalesce = bulkCoalesce
	}
	if s.onlyMachine {
		s.streamWindowBytes, s.receiveCoalesce = swarmPace(s.cores)
		s.adaptiveWindow = true
	}
	if c.Tuning == nil {
		return nil
	}
	s.disableGRO, s.tcp = c.Tuning.DisableGRO, c.Tuning.TCP
	if text := c.Tuning.ReceiveCoalesce; text != "" {
		if s.receiveCoalesce, err = time.ParseDuration(text); err != nil {
			return starling.Invalidf("transport.receive_coalesce", "%v", err)
		}
	}
	if text := c.Tuning.StreamWindow; text != "" {
		n, err := units.ParseBytes("transport.stream_window", text)
		if err != nil {
			return err
		}
		s.streamWindowBytes, s.adaptiveWindow = int(n), false
	}
	return nil
}
