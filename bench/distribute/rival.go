package distribute

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// rival is a BitTorrent client to measure. Its processes say how far they are by files
// in their folder: "ready" when they wait for a line on standard input, after which they
// fetch or serve, and "done" with the Unix time in seconds when all is there, verified.
type rival struct {
	name       string
	pieceBytes int64
	find       func() (version string, err error) // an error says what is missing
	words      func(p post) []string              // the command line
}

// post is what one of a rival's processes is to do.
type post struct {
	torrent string // file
	seed    bool   // its folder holds the content already
	unpack  string // shell command that a machine runs once it has the content; empty: none
}

var rivals = []rival{aria2, libtorrent}

// Rivals names the BitTorrent clients that a swarm can be compared with.
func Rivals() []string {
	var names []string
	for _, r := range rivals {
		names = append(names, r.name)
	}
	return names
}

func compareChoices() string {
	return strings.Join(append(Rivals(), krakenShipped, krakenTuned), ", ")
}

func rivalNamed(name string) (rival, error) {
	for _, r := range rivals {
		if r.name == name {
			return r, nil
		}
	}
	return rival{}, starling.Invalidf("--compare", "%.40q is not known, these are: %s", name, compareChoices())
}

// systems of the rivals that are wanted, with notes on those that are not installed.
func (c SwarmConfig) rivals(s *rig.Stand) (out []system, notes []string, err error) {
	for _, name := range c.Compare {
		if isKraken(name) {
			out = append(out, c.krakenSystem(name, s))
			continue
		}
		r, err := rivalNamed(name)
		if err != nil {
			return nil, nil, err
		}
		if _, err := exec.LookPath(tracker); err != nil {
			notes = append(notes, fmt.Sprintf("%s is left out: no tracker (Debian: apt-get install %s)", name, tracker))
			continue
		}
		version, err := r.find()
		if err != nil {
			notes = append(notes, fmt.Sprintf("%s is left out: %s", name, err))
			continue
		}
		out = append(out, system{name: name, version: version, run: func(ctx context.Context, seed uint64) (*Round, error) {
			return r.round(ctx, c, s, seed)
		}})
	}
	return out, notes, nil
}

// tracker tells the peers of each other; Debian's package has the same name.
const (
	tracker     = "opentracker"
	trackerPort = 6969
)

// content is the name of the file that rivals distribute.
const content = "content"

// round distributes once. Of all processes only the machines' last step, opening the
// torrent, is measured: they have been started, and the seeds have announced themselves.
func (r rival) round(ctx context.Context, c SwarmConfig, s *rig.Stand, seed uint64) (out *Round, err error) {
	if err := s.Shape(c.RateMbit); err != nil {
		return nil, err
	}
	err = rig.WithCrew(c.Dir, func(procs *rig.Crew, dir string) error {
		machines, err := r.start(ctx, procs, c, s, dir, seed)
		if err != nil {
			return err
		}
		out, err = c.measureRival(ctx, s, procs, func(ctx context.Context, began time.Time, doneS []float64) error {
			if err := begin(machines); err != nil {
				return err
			}
			if err := waitFor(ctx, procs, machines, "done"); err != nil {
				return err
			}
			for i, m := range machines {
				at, err := m.DoneAt()
				if err != nil {
					return err
				}
				doneS[i] = at.Sub(began).Seconds()
			}
			return nil
		})
		return err
	})
	return out, err
}

// measureRival measures a transfer by another program's processes. transfer fills in when each machine held every byte.
func (c SwarmConfig) measureRival(
	ctx context.Context, s *rig.Stand, procs *rig.Crew, transfer func(ctx context.Context, began time.Time, doneS []float64) error,
) (*Round, error) {
	before, err := rig.UsageOf(procs.Pids())
	if err != nil {
		return nil, err
	}
	out, began := &Round{DoneS: make([]float64, c.Machines)}, time.Time{}
	recorded, err := s.Watch(ctx, func(ctx context.Context) error {
		began = time.Now()
		return transfer(ctx, began, out.DoneS)
	})
	if err != nil {
		return nil, err
	}
	after, err := rig.UsageOf(procs.Pids())
	out.Samples, out.RSSMBMax = recorded.Since(began), after.RssMaxMB
	out.WireCopies = s.WireCopies(out.Samples, c.Bytes)
	out.finish(c.Bytes, after.CpuS-before.CpuS)
	return out, err
}

// start brings up tracker and seeds, and the machines as far as "ready".
func (r rival) start(ctx context.Context, procs *rig.Crew, c SwarmConfig, s *rig.Stand, dir string, seed uint64) ([]*rig.Member, error) {
	first := filepath.Join(dir, "seed-1", content)
	if err := os.Mkdir(filepath.Dir(first), 0o755); err != nil {
		return nil, err
	}
	if err := c.write(ctx, first, seed); err != nil {
		return nil, err
	}
	at := fmt.Sprintf("http://%s:%d", s.Coordinator().IP, trackerPort)
	t, err := newTorrent(first, at+"/announce", r.pieceBytes)
	if err != nil {
		return nil, err
	}
	p := post{torrent: filepath.Join(dir, "torrent"), unpack: c.unpack()}
	if err := os.WriteFile(p.torrent, t.encoded, 0o644); err != nil {
		return nil, err
	}
	if err := startTracker(procs, s.Coordinator(), filepath.Join(dir, "tracker"), t); err != nil {
		return nil, err
	}
	var seeds, machines []*rig.Member
	for i, h := range s.SeedHosts() {
		p, home := p, filepath.Join(dir, fmt.Sprintf("seed-%d", i+1))
		p.seed = true
		if i > 0 {
			if err := os.CopyFS(home, os.DirFS(filepath.Dir(first))); err != nil {
				return nil, err
			}
		}
		m, err := procs.Start(h, home, r.words(p)...)
		if err != nil {
			return nil, err
		}
		seeds = append(seeds, m)
	}
	for i, h := range s.MachineHosts() {
		m, err := procs.Start(h, filepath.Join(dir, fmt.Sprintf("machine-%d", i+1)), r.words(p)...)
		if err != nil {
			return nil, err
		}
		machines = append(machines, m)
	}
	if err := waitFor(ctx, procs, append(seeds, machines...), "ready"); err != nil {
		return nil, err
	}
	// A client whose first announcement is lost may take minutes until its next.
	if err := announced(ctx, procs, s.Coordinator(), at, t, 0); err != nil {
		return nil, err
	}
	if err := begin(seeds); err != nil {
		return nil, err
	}
	return machines, announced(ctx, procs, s.Coordinator(), at, t, len(seeds))
}

// startTracker starts opentracker. It refuses to be root; and if it became another user by
// itself, it could outlive this process.
func startTracker(procs *rig.Crew, h lab.Host, dir string, t *torrent) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	const allowed = "allowed"
	if err := os.WriteFile(filepath.Join(dir, allowed), fmt.Appendf(nil, "%x\n", t.infoHash), 0o644); err != nil {
		return err
	}
	_, err := procs.Start(h, dir, "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--pdeathsig=KILL",
		tracker, "-i", h.IP, "-p", strconv.Itoa(trackerPort), "-w", allowed)
	return err
}

// begin lets processes that are ready go on.
func begin(members []*rig.Member) error {
	for _, m := range members {
		if _, err := io.WriteString(m.Begin, "\n"); err != nil {
			return fmt.Errorf("begin %s: %w", m.Name, err)
		}
	}
	return nil
}

// waitFor waits until each of members has written a file.
func waitFor(ctx context.Context, procs *rig.Crew, members []*rig.Member, file string) error {
	for _, m := range members {
		err := procs.Await(ctx, func() error {
			if text, err := m.Told(file); err != nil || text != "" {
				return err
			}
			return fmt.Errorf("%s is not %s", m.Name, file)
		})
		if err != nil {
			return fmt.Errorf("%w; the end of its log:\n%s", err, m.Tail())
		}
	}
	return nil
}

const announceWithin = 30 * time.Second

// announced waits until the tracker answers and knows so many seeds.
func announced(ctx context.Context, procs *rig.Crew, h lab.Host, at string, t *torrent, seeds int) error {
	ctx, cancel := context.WithTimeout(ctx, announceWithin)
	defer cancel()
	scrape := at + "/scrape?info_hash="
	for _, b := range t.infoHash {
		scrape += fmt.Sprintf("%%%02x", b) // a tracker may not know + as a blank
	}
	return procs.Await(ctx, func() error {
		if answer, err := rig.Get(ctx, h, scrape); err != nil || completeSeeds(answer) >= seeds {
			return err
		}
		return fmt.Errorf("the tracker does not know %d seeds", seeds)
	})
}
