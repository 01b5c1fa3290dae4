package fullcell

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A release has random data, which is the same in all releases of its app, and a line with its version.
const (
	dataFile    = "data.bin"
	versionFile = "version"
)

type release struct {
	artifact   starling.Digest
	chunkSizes []int
	sums       map[string]uint32 // of the files
}

// newRelease pushes an app's next release, and creates the app if necessary.
func (c *cluster) newRelease(name string, size int64) (r release, err error) {
	dir := filepath.Join(c.Dir, "sources", name)
	if c.releases[name] == nil {
		app := starling.App{Name: name}
		app.SetDefaults()
		if _, err := c.api.ApplyApp(c.ctx, app, nil); err != nil {
			return r, err
		}
		seed := c.Seed + uint64(crc32.ChecksumIEEE([]byte(name)))<<32
		if err := cmp.Or(os.MkdirAll(dir, 0o755), rig.WriteRandom(filepath.Join(dir, dataFile), size, seed)); err != nil {
			return r, err
		}
	}
	if err := os.WriteFile(filepath.Join(dir, versionFile), fmt.Appendln(nil, name, time.Now().UnixNano()), 0o644); err != nil {
		return r, err
	}
	r, err = c.push(name, dir)
	for _, file := range []string{dataFile, versionFile} {
		sum, sumErr := checksum(filepath.Join(dir, file))
		r.sums[file], err = sum, cmp.Or(err, sumErr)
	}
	c.releases[name] = append(c.releases[name], r)
	return r, err
}

func checksum(name string) (uint32, error) {
	f, err := os.Open(name)
	if err != nil {
		return 0, err
	}
	sum := crc32.NewIEEE()
	_, err = io.Copy(sum, f)
	return sum.Sum32(), errors.Join(err, f.Close())
}

func (c *cluster) push(app, dir string) (release, error) {
	r := release{sums: map[string]uint32{}}
	manifest, err := rig.Upload(c.ctx, c.api, dir, artifact.Packing{SmallChunks: c.SmallChunks})
	if err != nil {
		return r, err
	}
	record, err := rig.Register(c.ctx, c.api, app, manifest)
	if err == nil {
		r.artifact, r.chunkSizes = record.Digest, chunkSizes(manifest)
	}
	return r, err
}

// checkFiles compares a machine's current files with the app's newest release.
func (c *cluster) checkFiles(h *host, app string) error {
	releases := c.releases[app]
	for file, want := range releases[len(releases)-1].sums {
		if got, err := checksum(filepath.Join(h.current(app), file)); err != nil || got != want {
			return errors.Join(fmt.Errorf("%s of app %s has the wrong content on %s", file, app, h.name), err)
		}
	}
	return nil
}

func (c *cluster) checkAllFiles(h *host) (err error) {
	for app := range c.releases {
		err = cmp.Or(err, c.checkFiles(h, app))
	}
	return err
}

// submit deploys an app's newest release.
func (c *cluster) submit(app string) (*starling.Deployment, error) {
	releases := c.releases[app]
	return c.api.Submit(c.ctx, starling.Submission{App: app, Artifact: releases[len(releases)-1].artifact})
}

// awaitSuccess waits for a deployment, and raises out.HealthyS to its duration.
func (c *cluster) awaitSuccess(d *starling.Deployment, out *stepResult) error {
	for !d.Phase.Terminal() {
		time.Sleep(pollEvery)
		if _, err := c.await(pollEvery, func() error { // an upgrade restarts the server
			next, err := c.api.Stale().Deployment(c.ctx, d.ID)
			if err == nil {
				d = next
			}
			return err
		}); err != nil {
			return err
		}
	}
	if d.Phase != starling.PhaseSucceeded {
		return fmt.Errorf("the deployment of %s is %s: %s", d.App, d.Phase, d.Reason)
	}
	out.HealthyS = max(out.HealthyS, d.EndedAt.Sub(d.CreatedAt).Seconds())
	return nil
}

// deploy deploys the newest releases of apps at once, and checks every machine's files as soon as all have succeeded.
// It returns when each machine completed its last download.
func (c *cluster) deploy(out *stepResult, apps ...string) (fetched []float64, _ error) {
	before, err := c.totals()
	if err != nil {
		return nil, err
	}
	began, deployments := time.Now(), make([]*starling.Deployment, len(apps))
	for i, app := range apps {
		if deployments[i], err = c.submit(app); err != nil {
			return nil, err
		}
	}
	for _, d := range deployments {
		err = c.awaitSuccess(d, out)
		for _, h := range c.awaited() {
			err = cmp.Or(err, c.checkFiles(h, d.App))
		}
		if err != nil {
			return nil, err
		}
	}
	if fetched, err = c.truth.fetchTimes(c.sound(), began); err != nil {
		return nil, err
	}
	after, err := c.totals()
	out.FetchedS, out.LogEntries = slices.Max(fetched), after.LogEntries-before.LogEntries
	out.MachineBytes, out.ServerBytes = after.MachineBytes-before.MachineBytes, after.ServerBytes-before.ServerBytes
	return fetched, err
}

func (c *cluster) totals() (stepResult, error) {
	machines, _ := traffic(c.machines...)
	sent, received := traffic(c.servers...)
	leader, err := c.api.Leader(c.ctx)
	return stepResult{MachineBytes: machines / float64(len(c.machines)), ServerBytes: sent + received, LogEntries: leader.Index}, err
}
