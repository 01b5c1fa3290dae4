package e2e

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"flag"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/bench/chaos"
	"github.com/starlingdeploy/starling/bench/rig/faults"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

var recordFaults = flag.Bool("faults.record", false, "bring about each alert's fault, and write testdata/faults anew")

// recordedFault is something that goes wrong in a world of real processes.
type recordedFault struct {
	name   string
	alerts string // that fire in the end, without "Starling"
	size   devcluster.Size
	begin  func(*monitored) (strike func()) // starts the world
}

func recordedFaults() []recordedFault {
	one, three := devcluster.Size{Regions: 1, Servers: 1}, devcluster.Size{Regions: 1, Servers: 3}
	fleet := devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: 2}
	return []recordedFault{
		{"server-killed", "ProcessDown NoSpareServer", three, faultKill("r1-server-1")},
		{"quorum-killed", "ProcessDown NoLeader", three, faultKill("r1-server-1", "r1-server-2")},
		{"region-killed", "ProcessDown NoLeader RegionSilent", devcluster.Size{Regions: 2, Servers: 1}, faultKill("r2-server-1")},
		{"leaders-crash", "LeaderFlaps", three, faultLeadersCrash},
		{"server-disk-full", "ServerDiskLow", three, faultFullDisk("r1-server-1")},
		{"server-disk-slow", "ServerDiskSlow", one, faultSlowDisk},
		{"cache-disk-full", "CacheFull", fleet, faultFullDisk("r1-cache-1")},
		{"cache-too-small", "CacheAlmostFull", fleet, faultSmallCache},
		{"machine-killed", "MachinesAbsent", fleet, faultKill("r1-machine-1")},
		{"cell-killed", "MachinesAbsent CellSilent", fleet, faultKill("r1-machine-1", "r1-machine-2")},
		{"app-crashes", "AppAiling AppCrashLooping AppNotConverged", fleet, func(c *monitored) func() { c.start(); c.runApp(); return c.crashApp }},
		{"app-machine-killed", "MachinesAbsent AppNotConverged", fleet, faultAppMachine},
		{"builds-fail", "DeploymentsFail", fleet, faultBuildsFail},
		{"certificate-ages", "ExpiresSoon", fleet, faultCertificate(starling.ExpiryNotice + time.Minute)},
		{"certificate-ends", "ExpiresSoon ExpiresToday", fleet, faultCertificate(12 * time.Hour)},
	}
}

func faultKill(names ...string) func(*monitored) func() {
	return func(c *monitored) func() {
		c.start()
		return func() { c.crash(names...) }
	}
}

func faultAppMachine(c *monitored) func() {
	c.start()
	c.runApp()
	return func() { c.crash("r1-machine-1") }
}

func faultFullDisk(name string) func(*monitored) func() {
	return func(c *monitored) func() {
		c.onSmallDisk(name)
		c.start()
		return func() { c.fillDisk(name) }
	}
}

func faultLeadersCrash(c *monitored) func() {
	c.start()
	return func() {
		for range 8 {
			p, _ := c.leader()
			c.kill(p)
			c.again(p)
			time.Sleep(scrapeEvery + 5*time.Second)
		}
	}
}

func faultSlowDisk(c *monitored) func() {
	bench, err := filepath.Abs("../bin/starling-bench")
	if err != nil {
		c.t.Fatal(err)
	}
	socket := filepath.Join(c.w.Dir, "syncs")
	syncs, err := faults.ListenSyncs(socket)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		if err := syncs.Close(); err != nil {
			c.t.Error(err)
		}
	})
	c.under("r1-server-1", fmt.Sprintf("%q %s %q server", bench, chaos.ExecCommand, socket))
	c.start()
	return func() {
		syncs.Delay("server", 200*time.Millisecond)
		r := newRepo(c.t)
		for i := range faultScrapes - 1 {
			c.apply(c.apis["r1"], r.app(fmt.Sprint("app-", i), nil))
			time.Sleep(scrapeEvery)
		}
	}
}

func faultSmallCache(c *monitored) func() {
	file := c.w.Named("r1-cache-1").Config
	c.write(file, strings.Replace(textOf(c.t, file), "20GiB", "64MiB", 1))
	c.start()
	c.runApp()
	return func() {
		dir, data := c.t.TempDir(), make([]byte, 59<<20)
		rand.Read(data) // never fails
		c.write(filepath.Join(dir, "data"), string(data))
		c.apply(c.apis["r1"], newRepo(c.t).app("large", func(a *starling.App) { a.Deploy.Run, a.Deploy.Health = nil, nil }))
		addr := "--addr=http://" + c.w.Procs[0].HTTP
		digest := strings.Fields(mustCLI(c.t, "artifact", "push", dir, "--app", "large", addr))[0]
		mustCLI(c.t, "deploy", "large", "--artifact", digest, addr)
	}
}

func faultBuildsFail(c *monitored) func() {
	c.start()
	c.runApp()
	return func() {
		r := newRepo(c.t)
		c.apply(c.apis["r1"], r.app("broken", nil))
		for i := range 6 {
			c.deploy(c.apis["r1"], "broken", r.commit(map[string]string{"no-src": strconv.Itoa(i)}), starling.PhaseFailed)
		}
	}
}

// faultCertificate gives the cache a certificate that nobody renews.
func faultCertificate(ttl time.Duration) func(*monitored) func() {
	return func(c *monitored) func() {
		c.start()
		return func() {
			p := c.w.Named("r1-cache-1")
			short, err := c.w.Issue(pki.Request{Name: p.Name, Region: p.Region, Roles: []starling.Role{p.Role}, TTL: ttl})
			if err != nil {
				c.t.Fatal(err)
			}
			key, err := x509.MarshalPKCS8PrivateKey(short.Signer())
			if err != nil {
				c.t.Fatal(err)
			}
			for name, block := range map[string]*pem.Block{"node.pem": {Type: "CERTIFICATE", Bytes: short.Leaf.Raw}, "node-key.pem": {Type: "PRIVATE KEY", Bytes: key}} {
				c.write(filepath.Join(filepath.Dir(p.Config), name), string(pem.EncodeToMemory(block)))
			}
		}
	}
}

// TestRecordFaults is `make recordings`.
func TestRecordFaults(t *testing.T) {
	t.Parallel()
	if !*recordFaults {
		t.Skip("only with -faults.record")
	}
	var starting sync.Mutex // one world after the other, so that each begins in peace
	for _, f := range recordedFaults() {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			c := newMonitored(t, f.size)
			strike := func() func() {
				starting.Lock()
				defer starting.Unlock()
				return f.begin(c)
			}()
			c.write(recordingOf(f.name), c.record(strike))
		})
	}
}

// record scrapes in real time, before and after a strike, and returns the series that any rule reads, in promtool's notation.
func (c *monitored) record(strike func()) string {
	tick, began := time.NewTicker(scrapeEvery), time.Now().Add(scrapeEvery)
	defer tick.Stop()
	var scrapes []map[string]float64
	take := func(n int) {
		for range n {
			select {
			case <-tick.C:
				scrapes = append(scrapes, c.scrape())
			case <-c.t.Context().Done():
			}
		}
	}
	take(quietScrapes)
	var taking sync.WaitGroup
	taking.Go(func() { take(faultScrapes) })
	strike()
	taking.Wait()

	all, read := map[string]float64{}, append(metricsIn(textOf(c.t, monitoringDir+"alerts.yml")), "up")
	for _, s := range scrapes {
		maps.Copy(all, s)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "# By make recordings: a scrape every %s, the fault after %d of them. Timestamps count from the first.\n", scrapeEvery, quietScrapes)
	for _, series := range slices.Sorted(maps.Keys(all)) {
		name, _, _ := strings.Cut(series, "{")
		if !slices.Contains(read, name) {
			continue
		}
		values := slices.Repeat([]string{"stale"}, len(scrapes))
		for i, s := range scrapes {
			if v, ok := s[series]; ok {
				if strings.HasSuffix(name, "_timestamp_seconds") { // promtool's clock begins at 0
					v -= float64(began.Unix())
				}
				values[i] = strconv.FormatFloat(v, 'f', -1, 64)
			}
		}
		fmt.Fprintf(&text, "%s\t%s\n", series, strings.Join(values, " "))
	}
	return text.String()
}
