package fullcell

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/node/upgrade"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Later steps use small apps, because every machine's copy costs real disk space and CPU time.
const (
	largeApp      = "large"
	smallApp      = "small"
	smallAppBytes = 200_000
	tinyAppBytes  = 20_000

	idleAfter = 4 * time.Minute // gossip has ended, and machines have closed unused connections
	idleFor   = time.Minute
)

type step struct {
	name string
	run  func(*cluster, *stepResult) error
}

// steps are those that --steps can name.
var steps = []step{
	{"update", (*cluster).update}, {"rollback", (*cluster).rollback}, {"idle", (*cluster).idle},
	{"rack", (*cluster).loseRack}, {"relays", (*cluster).loseRelays}, {"rotate", (*cluster).rotate}, {"replace", (*cluster).replace},
	{"partition", (*cluster).partition}, {"power", (*cluster).powerCut}, {"upgrade", (*cluster).upgrade}, {"apps", (*cluster).manyApps},
}

func stepNames() (names []string) {
	for _, s := range steps {
		names = append(names, s.name)
	}
	return names
}

func (c *cluster) first(out *stepResult) error {
	r, err := c.newRelease(largeApp, c.Bytes)
	if err != nil {
		return err
	}
	if err := c.breakMachines(); err != nil {
		return err
	}
	before, _ := traffic(c.cache)
	fetched, err := c.deploy(out, largeApp)
	if err != nil {
		return err
	}
	after, _ := traffic(c.cache)
	res := &c.result
	res.Healthy = len(c.machinesWhere(func(h *host) bool { return c.checkFiles(h, largeApp) == nil }))
	res.LastS, res.MedianS = out.FetchedS, fetched[len(fetched)/2]
	res.Chunks, res.ChunkSizes = len(r.chunkSizes), r.chunkSizes
	res.BoundS, res.CacheCopies = bound(c.Machines, res.Chunks, c.Bytes, c.bitsPerSecond()), (after-before)/float64(c.Bytes)
	return nil
}

// prepareSmallApp deploys the small app until it has n releases.
func (c *cluster) prepareSmallApp(n int) error {
	for len(c.releases[smallApp]) < n {
		if err := c.deploySmallApp(&stepResult{}); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) deploySmallApp(out *stepResult) error {
	_, err := c.newRelease(smallApp, smallAppBytes)
	if err == nil {
		_, err = c.deploy(out, smallApp)
	}
	return err
}

// update changes one line.
func (c *cluster) update(out *stepResult) error {
	if err := c.prepareSmallApp(1); err != nil {
		return err
	}
	return c.deploySmallApp(out)
}

func (c *cluster) rollback(out *stepResult) error {
	if err := c.prepareSmallApp(2); err != nil {
		return err
	}
	c.releases[smallApp] = c.releases[smallApp][:len(c.releases[smallApp])-1]
	began := time.Now()
	d, err := c.api.Rollback(c.ctx, smallApp, 0, "")
	if err != nil {
		return err
	}
	if _, err := c.awaitEach(c.sound(), 10*time.Millisecond, func(h *host) error { return c.checkFiles(h, smallApp) }); err != nil {
		return err
	}
	out.SwitchedS = time.Since(began).Seconds()
	return c.awaitSuccess(d, out)
}

func (c *cluster) idle(out *stepResult) error {
	time.Sleep(idleAfter)
	before, _ := traffic(c.machines...)
	time.Sleep(idleFor)
	after, _ := traffic(c.machines...)
	out.MachineBytesPerS = (after - before) / float64(len(c.machines)) / idleFor.Seconds()
	return c.checkCounts()
}

func (c *cluster) manyApps(out *stepResult) error {
	apps := make([]string, c.Apps)
	for i := range apps {
		apps[i] = fmt.Sprint("app-", i+1)
		if _, err := c.newRelease(apps[i], tinyAppBytes); err != nil {
			return err
		}
	}
	_, err := c.deploy(out, apps...)
	return err
}

// rotate changes the cell's gossip key, and reads the keyrings from the machines' disks.
func (c *cluster) rotate(out *stepResult) error {
	name, err := c.cellName()
	if err != nil {
		return err
	}
	keyring := func(h *host) (keys []string, _ error) {
		text, err := os.ReadFile(filepath.Join(h.dir, "data/cells", name, "keyring.json"))
		err = cmp.Or(err, json.Unmarshal(text, &keys))
		return keys, err
	}
	old, err := keyring(c.machines[0])
	if err = cmp.Or(err, c.api.RotateCells(c.ctx, name, false)); err != nil {
		return err
	}
	out.RotatedS, err = c.awaitEach(c.machines, pollEvery, func(h *host) error {
		if keys, err := keyring(h); err != nil || !slices.Contains(keys, old[0]) {
			return err
		}
		return errors.New("it still has the old key")
	})
	if err != nil {
		return err
	}
	return c.awaitCounts(out)
}

func (c *cluster) cellName() (string, error) {
	cells, err := c.api.Cells(c.ctx)
	if err != nil {
		return "", err
	}
	return cells[0].Name, nil // start has seen it
}

// upgrade is `starling operator upgrade` without pauses between the waves. Agents download, verify and test the
// program `true`, and restart with their own code under its digest.
func (c *cluster) upgrade(out *stepResult) error {
	dir := filepath.Join(c.Dir, "upgrade")
	key, keyErr := upgrade.ParsePrivateKey(c.upgradePrivate)
	program, pathErr := exec.LookPath("true")
	binary, readErr := os.ReadFile(program)
	if err := cmp.Or(keyErr, pathErr, readErr, os.Mkdir(dir, 0o755)); err != nil {
		return err
	}
	if _, err := upgrade.Bundle(dir, program, key); err != nil {
		return err
	}
	app := starling.App{Name: "starling-upgrade", Deploy: starling.DeploySpec{
		Upgrade: true, Keep: 1, Strategy: starling.Strategy{Waves: []string{"1", "10%", "50%", "100%"}, MaxFailed: "0"},
	}}
	app.SetDefaults()
	if _, err := c.api.ApplyApp(c.ctx, app, nil); err != nil {
		return err
	}
	r, err := c.push(app.Name, dir)
	if err != nil {
		return err
	}
	d, err := c.api.Submit(c.ctx, starling.Submission{App: app.Name, Artifact: r.artifact})
	if err == nil {
		err = c.awaitSuccess(d, out)
	}
	if err != nil {
		return err
	}
	for _, h := range slices.Concat(c.servers, c.machines, []*host{c.cache}) {
		if state, err := upgrade.In(filepath.Join(h.dir, "data")).State(); err != nil || state.Current != starling.DigestOf(binary) {
			return errors.Join(fmt.Errorf("the upgrade has succeeded without %s", h.name), err)
		}
	}
	return c.awaitCounts(out)
}
