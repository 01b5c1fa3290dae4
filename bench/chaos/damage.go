package chaos

import (
	"bytes"
	"context"
	"crypto/sha3"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A download lasts too short a time for a fault at a phase's boundary to hit it. Damage therefore has a lane and an app
// of its own, and waits on each machine for the first bytes to arrive.
const (
	damagedApp       = "damaged"
	damagedFile      = "a"
	damagedFileBytes = 1 << 20
	damagedContents  = 5 // used in turn, so that the caches do not grow; more than machines keep
	damageEvery      = 2 * time.Second
	damagePoll       = 2 * time.Millisecond
	repairWithin     = 45 * time.Second // from the damage to the end of the download; other faults last 5 s at most
	damageChances    = 20               // releases that have run, of which one at least must have been hit
)

// harms are what is done to a file of an unfinished release.
var harms = map[string]func(file string) error{
	"overwritten": func(file string) error {
		f, err := os.OpenFile(file, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteString("DAMAGE")
		return errors.Join(err, f.Close())
	},
	"truncated": func(file string) error { return os.Truncate(file, 1) },
	"removed":   os.Remove,
	"replaced": func(file string) error {
		return errors.Join(os.WriteFile(file+".new", make([]byte, damagedFileBytes), 0o644), os.Rename(file+".new", file))
	},
	"added": func(file string) error { return os.WriteFile(file+".added", nil, 0o644) },
	"release removed": func(file string) error {
		release := filepath.Dir(filepath.Dir(file))
		return os.Rename(release, removedTo(release))
	},
}

// removedTo is where a release is moved first, so that it disappears in one step.
func removedTo(release string) string { return filepath.Join(release, "..", "..", "removed") }

// isFinished reports whether the download of a release has ended.
func isFinished(release string) bool {
	_, err := os.Stat(filepath.Join(release, "stamps"))
	return err == nil
}

// Damaged says what came of the damage to downloads.
type Damaged struct {
	Downloads map[string]int `json:"downloads"` // that were damaged, by how
	Stuck     int            `json:"stuck"`     // of those, the ones that did not end in time
	Compared  int            `json:"compared"`  // releases of that app that machines ran, and that were compared with their manifests
	Repaired  int            `json:"repaired"`  // of those, the ones that were damaged and match
	Differing int            `json:"differing"` // releases of any app that machines ran, and that differ
}

// damage keeps the account of that lane. Safe for concurrent use.
type damage struct {
	mu sync.Mutex
	Damaged
	inTime map[string]bool // by a damaged release's directory; false: its download had ended, and nothing is promised
	words  []string
}

func newDamage() *damage {
	return &damage{Downloads: map[string]int{}, inTime: map[string]bool{}}
}

func damagedRelease(machine *devcluster.Proc, d starling.Digest) string {
	return filepath.Join(machine.AppDir(damagedApp), "releases", d.Hex()[:16])
}

// damageDownloads deploys one release after the other, and damages each on every machine, until during ends.
func (r *run) damageDownloads(during, until context.Context, random *rand.Rand) error {
	var open sync.WaitGroup
	defer open.Wait()
	machines, names := r.stage.WithRole(starling.RoleMachine), slices.Sorted(maps.Keys(harms))
	for n := 0; retry.Sleep(during, damageEvery) == nil; n++ {
		var digest starling.Digest
		err := r.customers.again(during, rig.RegionName(0), random, func(ctx context.Context, api *client.Client) (err error) {
			digest, err = r.stage.PushFiles(ctx, api, damagedApp, damagedFiles(n), int64(1e9+n))
			return err
		})
		if err != nil {
			return errors.Join(during.Err(), fmt.Errorf("push an artifact: %w", err))
		}
		deploying, ended := context.WithTimeout(until, deployDeadline)
		own := rand.New(rand.NewPCG(random.Uint64(), random.Uint64()))
		open.Go(func() {
			defer ended()
			if id := r.customers.submit(until, starling.Submission{App: damagedApp, Artifact: digest}, false, own); id != "" {
				r.board.ended(deploying, id)
			}
		})
		var striking sync.WaitGroup
		for i, m := range machines {
			striking.Go(func() {
				if release := damagedRelease(m, digest); r.damage.strike(deploying, release, names[(n*len(machines)+i)%len(names)]) {
					r.damage.awaitRepair(deploying, release)
				}
			})
		}
		striking.Wait()
		<-deploying.Done()
		for _, m := range machines {
			r.damage.compare(m.AppDir(damagedApp), damagedRelease(m, digest))
		}
	}
	return during.Err()
}

// damagedFiles returns the files of release n.
func damagedFiles(n int) rig.Files {
	files := rig.Files{"VERSION": fmt.Sprintln(n % damagedContents)}
	for _, name := range []string{damagedFile, "b", "c"} {
		files[name] = string(sha3.SumSHAKE128(fmt.Append(nil, name, n%damagedContents), damagedFileBytes))
	}
	return files
}

// strike waits until a file of a release has its first bytes, and harms it unless the download has ended.
func (d *damage) strike(ctx context.Context, release, how string) (hit bool) {
	file := filepath.Join(release, artifact.FilesDir, damagedFile)
	for !hasBegun(file) {
		if retry.Sleep(ctx, damagePoll) != nil {
			return false
		}
	}
	if isFinished(release) {
		return false
	}
	err := harms[how](file)
	inTime := !isFinished(release) && !isFinished(removedTo(release))
	err = errors.Join(err, os.RemoveAll(removedTo(release)))
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.inTime[release] = inTime; !inTime || err != nil {
		return false
	}
	d.Downloads[how]++
	return true
}

// awaitRepair waits until a damaged download or its deployment has ended.
func (d *damage) awaitRepair(deploying context.Context, release string) {
	for end := time.Now().Add(repairWithin); time.Now().Before(end); {
		if isFinished(release) || retry.Sleep(deploying, probeEvery) != nil {
			return
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.Stuck++; len(d.words) < maxProblems {
		d.words = append(d.words, fmt.Sprintf("the download of %s has not ended %s after it was damaged", release, repairWithin))
	}
}

func hasBegun(file string) bool {
	f, err := os.Open(file)
	if err != nil {
		return false
	}
	defer f.Close()
	var head [8]byte
	_, err = f.Read(head[:])
	return err == nil && head != [8]byte{}
}

// excuses reports whether a release was damaged only after its download.
func (d *damage) excuses(release string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	inTime, damaged := d.inTime[release]
	return damaged && !inTime
}

// currentRelease returns the directory of the release that an app runs, or "".
func currentRelease(app string) string {
	link, err := os.Readlink(filepath.Join(app, "current"))
	if err != nil {
		return ""
	}
	return filepath.Join(app, "releases", filepath.Base(filepath.Dir(link)))
}

// compare compares a release with its manifest, if the app runs it.
func (d *damage) compare(app, release string) {
	if release == "" || currentRelease(app) != release || d.excuses(release) {
		return
	}
	err := matchesManifest(release)
	if currentRelease(app) != release { // it may have been removed meanwhile
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.Compared += btoi(filepath.Base(app) == damagedApp)
	switch {
	case err != nil:
		if d.Differing++; len(d.words) < maxProblems {
			d.words = append(d.words, fmt.Sprintf("%s runs, and differs from its manifest: %v", release, err))
		}
	case d.inTime[release]:
		d.Repaired++
		delete(d.inTime, release)
	}
}

// compareAll compares what every machine runs of every app.
func (d *damage) compareAll(machines []*devcluster.Proc) error {
	for _, m := range machines {
		apps, err := filepath.Glob(filepath.Join(m.AppDir(""), "*"))
		if err != nil {
			return err
		}
		for _, app := range apps {
			d.compare(app, currentRelease(app))
		}
	}
	return nil
}

// matchesManifest reads all of a release without subdirectories. It relies on nothing that the agent has recorded.
func matchesManifest(release string) error {
	payload, err := os.ReadFile(filepath.Join(release, "manifest.json"))
	if err != nil {
		return err
	}
	m, err := starling.DecodeManifest(payload)
	if err != nil {
		return err
	}
	dir := filepath.Join(release, artifact.FilesDir)
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != len(m.Files) {
		return errors.Join(err, fmt.Errorf("it has %d entries instead of %d", len(entries), len(m.Files)))
	}
	var content bytes.Buffer
	for _, f := range m.Files {
		b, err := os.ReadFile(filepath.Join(dir, f.Path))
		if err != nil || int64(len(b)) != f.Size {
			return errors.Join(err, fmt.Errorf("%s has %d bytes instead of %d", f.Path, len(b), f.Size))
		}
		content.Write(b)
	}
	for i, c := range m.Chunks {
		if starling.DigestOf(content.Next(c.Size)) != c.Digest {
			return fmt.Errorf("chunk %d has other content", i)
		}
	}
	return nil
}

func (d *Damaged) verdict() error {
	switch {
	case d.Differing+d.Stuck > 0:
		return fmt.Errorf("%d running releases differ from their manifests, %d damaged downloads are stuck", d.Differing, d.Stuck)
	case d.Compared >= damageChances && len(d.Downloads) == 0:
		return fmt.Errorf("none of %d downloads was damaged in time, so that is not tested", d.Compared)
	}
	return nil
}

func (d *Damaged) write(w io.Writer) {
	n := 0
	for _, count := range d.Downloads {
		n += count
	}
	fmt.Fprintf(w, "%d downloads damaged, %d stuck, %d seen running intact; %d running releases differ from their manifests\n", n, d.Stuck, d.Repaired, d.Differing)
}
