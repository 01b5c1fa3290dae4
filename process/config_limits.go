package process

import (
	"cmp"
	"os"
	"runtime"
	"time"

	"github.com/starlingdeploy/starling/internal/units"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// LimitsBlock caps the chunks that a machine and a cache move, each role by itself, in
// bits a second on the wire, and the processors that the process may use.
type LimitsBlock struct {
	Upload   string `hcl:"upload,optional"` // e.g. 1Gbit
	Download string `hcl:"download,optional"`
	Cores    int    `hcl:"cores,optional"` // default: 1 for nothing but a machine, all for others
}

// TuningBlock holds what only an unusual kernel or network needs.
type TuningBlock struct {
	TCP             bool   `hcl:"tcp,optional"` // chunks within the region over TLS and TCP
	DisableGRO      bool   `hcl:"disable_gro,optional"`
	ReceiveCoalesce string `hcl:"receive_coalesce,optional"` // e.g. 500us: fewer wake-ups on slow links
	StreamWindow    string `hcl:"stream_window,optional"`    // e.g. 1MiB: a fixed limit instead of the adaptive window
}

func (c *Config) readLimits(s *settings) (err error) {
	// A machine is a guest on its host, and with one processor the same bytes cost less CPU: there is no second one to wake.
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

// bulkCoalesce is how long a process that moves bulk data, and no Raft, may let packets
// gather: fewer wake-ups for the same bytes.
const bulkCoalesce = 2 * time.Millisecond

// swarmWindowBytes is a machine's initial receive window for each source. It fetches from
// several peers of its own region at once, whose queues should stay short: 32 MB/s from
// each at a round trip of 4 ms. QUIC's megabytes would fill the links' queues and only delay
// requests and news: at 200 Mbit/s a distribution took 4 % longer with them, and 1.06 copies
// left the caches instead of 1.00.
const swarmWindowBytes = 128 << 10

// swarmPace returns the stream window and the pause between reads of a machine that is given so many cores; 0: as
// GOMAXPROCS says. A window for each pause bounds what a peer can send, so with those of one core more would idle.
// Who gives more has fast links, whose queues a larger window does not fill.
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
