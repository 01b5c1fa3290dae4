package distribute

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The two settings of github.com/uber/kraken. Neither encrypts or flushes its writes.
const (
	krakenShipped = "kraken"
	krakenTuned   = "kraken-tuned"
)

const (
	krakenHTTPPort  = "7000"
	krakenPeerPort  = "7001"
	krakenAgentPort = "7002"
)

func isKraken(name string) bool { return name == krakenShipped || name == krakenTuned }

// checkKraken rejects a comparison with Kraken that cannot run. The lab has no network to download Kraken's dependencies.
func (c SwarmConfig) checkKraken() error {
	switch {
	case !slices.ContainsFunc(c.Compare, isKraken):
		return nil
	case c.Kraken == "":
		return starling.Invalidf("--kraken", "must name a checkout of github.com/uber/kraken")
	case c.Tree != "" || c.Caches > 1:
		return starling.Invalidf("--compare", "Kraken is measured with one cache, and without --tree")
	}
	for _, program := range []string{"agent", "origin", "tracker"} {
		if _, err := exec.LookPath(filepath.Join(c.Kraken, program, program)); err != nil {
			return starling.Invalidf("--kraken", "%s has no program %s/%[2]s; build it by Kraken's own instructions", c.Kraken, program)
		}
	}
	if _, err := exec.LookPath("nginx"); err != nil {
		return starling.Invalidf("--compare", "Kraken needs nginx (Debian: apt-get install nginx)")
	}
	return nil
}

func (c SwarmConfig) krakenSystem(name string, s *rig.Stand) system {
	version := "unknown" // a source archive has no commit
	if out, err := exec.Command("git", "--git-dir", filepath.Join(c.Kraken, ".git"), "rev-parse", "HEAD").Output(); err == nil {
		version = fmt.Sprintf("%.8s", out)
	}
	return system{name: name, version: version, run: func(ctx context.Context, seed uint64) (out *Round, err error) {
		k := &krakenCluster{cfg: c, stand: s, settings: c.krakenSettings(name, s.Coordinator().IP, s.SeedHosts()[0].IP)}
		err = rig.WithCrew(c.Dir, func(procs *rig.Crew, dir string) (err error) {
			k.procs, k.dir = procs, dir
			out, err = k.round(ctx, seed)
			return err
		})
		return out, err
	}}
}

// krakenSettings returns the YAML that extends each program's shipped configuration.
func (c SwarmConfig) krakenSettings(name, trackerIP, originIP string) map[string]string {
	static := func(ip, port string) string { return fmt.Sprintf("{static: ['%s:%s']}", ip, port) }
	settings := map[string]string{
		"tracker": "origin: {hosts: " + static(originIP, krakenHTTPPort) + "}\n",
		"origin":  "cluster: " + static(originIP, krakenHTTPPort) + "\n",
		// An agent requires a build index and a container runtime in its configuration, but blobs use neither.
		"agent": "tracker: {hosts: " + static(trackerIP, krakenHTTPPort) + "}\nbuild_index: {hosts: " + static(trackerIP, "1") + "}\n" +
			"container_runtime: {docker: {docker_host: 'unix:///run/unused'}, containerd: {address: /run/unused}}\n",
	}
	for program := range settings {
		settings[program] += "extends: /run/kraken/config/" + program + "/base.yaml\n" +
			"tls: {client: {disabled: true}, server: {disabled: true}}\nnginx: {proxy_timeout: 1h}\n"
	}
	if name == krakenShipped {
		return settings
	}
	const pieces, connections = 400, "connstate: {max_open_conn: %d, blacklist_duration: 2s}"
	pieceKiB, announce := min(max(c.Bytes/pieces/4096*4, 64), 4096), "500ms"
	if c.Machines > 50 {
		announce = "1s"
	}
	settings["tracker"] += "trackerserver: {announce_interval: " + announce + "}\n"
	settings["origin"] += fmt.Sprintf("scheduler: {"+connections+"}\nmetainfogen: {piece_lengths: {0: %dKB}}\n", 3, pieceKiB)
	settings["agent"] += fmt.Sprintf("scheduler:\n  "+connections+"\n", 16) +
		"  conn: {bandwidth: {enable: false}}\n  dispatch: {piece_request_policy: default}\n"
	return settings
}

// krakenWords returns the command line of a program. Kraken has fixed paths, so each process gets a private /var and /tmp
// in its working directory. The PID namespace ends its nginx with it.
func krakenWords(checkout, program, settings string, flags []string) []string {
	const script = `
mkdir -p tmp var/lib/nginx var/log/nginx "var/cache/kraken/kraken-$2" "var/log/kraken/kraken-$2"
printf %s "$3" >var/kraken.yaml
mount -t tmpfs tmpfs /run
mkdir /run/kraken /run/host
mount --bind "$1" /run/kraken
mount --bind . /run/host
for dir in tmp var; do mount --bind /run/host/$dir /$dir; done
program=/run/kraken/$2/$2
shift 3
exec env -i PATH="$PATH" "$program" --config /var/kraken.yaml "$@"`
	return append([]string{"unshare", "--mount", "--pid", "--kill-child", "sh", "-ec", script, "sh", checkout, program, settings}, flags...)
}

const (
	krakenReadyWithin = 2 * time.Minute
	// A new agent announces at this interval, until a download tells it the tracker's.
	krakenFirstInterval = 5 * time.Second
	krakenWarmUpBytes   = 128
	krakenBlobPath      = "/v2/bench/blobs/sha256:" // an agent answers HEAD once it has the whole blob
)

// krakenCluster is the tracker, the origin and the agents of one round.
type krakenCluster struct {
	cfg      SwarmConfig
	stand    *rig.Stand
	settings map[string]string // by program
	dir      string
	procs    *rig.Crew
}

func (k *krakenCluster) round(ctx context.Context, seed uint64) (*Round, error) {
	if err := errors.Join(k.stand.Shape(0), k.start(ctx)); err != nil {
		return nil, err
	}
	digest, err := k.publish(ctx, k.cfg.Bytes, seed)
	if err != nil {
		return nil, err
	}
	syscall.Sync()
	if err := errors.Join(retry.Sleep(ctx, krakenFirstInterval), k.stand.Shape(k.cfg.RateMbit)); err != nil {
		return nil, err
	}
	out, err := k.measure(ctx, digest)
	if err != nil {
		return nil, err
	}
	return out, k.verify(digest)
}

// start returns once every agent has downloaded a small blob.
func (k *krakenCluster) start(ctx context.Context) error {
	run := func(h lab.Host, program string, flags ...string) error {
		if program != "tracker" {
			flags = append(flags, "--peer-ip", h.IP, "--peer-port", krakenPeerPort)
		}
		words := krakenWords(k.cfg.Kraken, program, k.settings[program], flags)
		if _, err := k.procs.Start(h, filepath.Join(k.dir, h.Name), words...); err != nil {
			return err
		}
		return k.await(ctx, h, http.MethodGet, "/health")
	}
	origin := k.stand.SeedHosts()[0]
	if err := run(origin, "origin", "--blobserver-hostname", origin.IP, "--blobserver-port", krakenHTTPPort); err != nil {
		return err
	}
	if err := run(k.stand.Coordinator(), "tracker", "--port", krakenHTTPPort); err != nil {
		return err
	}
	digest, err := k.publish(ctx, krakenWarmUpBytes, ^k.cfg.Seed)
	if err != nil {
		return err
	}
	for _, h := range k.stand.MachineHosts() {
		if err := run(h, "agent", "--agent-registry-port", krakenHTTPPort, "--agent-server-port", krakenAgentPort); err != nil {
			return err
		}
		if err := k.await(ctx, h, http.MethodHead, krakenBlobPath+digest); err != nil {
			return err
		}
	}
	return nil
}

// publish uploads a random blob to the origin, and waits until the tracker serves its metadata.
func (k *krakenCluster) publish(ctx context.Context, size int64, seed uint64) (digest string, err error) {
	name := filepath.Join(k.dir, content)
	if err := rig.WriteRandom(name, size, seed); err != nil {
		return "", err
	}
	if digest, err = fileSHA256(name); err != nil {
		return "", err
	}
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(name)) }()
	origin, upload := k.stand.SeedHosts()[0], "/internal/blobs/sha256:"+digest+"/uploads"
	header, err := krakenRequest(ctx, origin, http.MethodPost, upload, nil)
	if err != nil {
		return "", err
	}
	upload += "/" + header.Get("Location")
	if _, err := krakenRequest(ctx, origin, http.MethodPatch, upload, io.NewSectionReader(f, 0, size)); err != nil {
		return "", err
	}
	if _, err := krakenRequest(ctx, origin, http.MethodPut, upload, nil); err != nil {
		return "", err
	}
	return digest, k.await(ctx, k.stand.Coordinator(), http.MethodGet, "/namespace/bench/blobs/sha256:"+digest+"/metainfo")
}

func (k *krakenCluster) measure(ctx context.Context, digest string) (*Round, error) {
	return k.cfg.measureRival(ctx, k.stand, k.procs, func(ctx context.Context, began time.Time, doneS []float64) error {
		g, ctx := errgroup.WithContext(ctx)
		for i, h := range k.stand.MachineHosts() {
			g.Go(func() error {
				_, err := krakenRequest(ctx, h, http.MethodHead, krakenBlobPath+digest, nil)
				doneS[i] = time.Since(began).Seconds()
				return err
			})
		}
		return errors.Join(g.Wait(), k.procs.Check())
	})
}

// verify reads the agents' disks, because a request would download a missing blob.
func (k *krakenCluster) verify(digest string) error {
	for _, h := range k.stand.MachineHosts() {
		got, err := fileSHA256(filepath.Join(k.dir, h.Name, "var/cache/kraken/kraken-agent/cache", digest[:2], digest[2:4], digest, "data"))
		if err != nil {
			return err
		}
		if got != digest {
			return fmt.Errorf("the blob on %s has SHA-256 %s instead of %s", h.Name, got, digest)
		}
	}
	return nil
}

// await repeats a request until it succeeds.
func (k *krakenCluster) await(ctx context.Context, h lab.Host, method, path string) error {
	ctx, cancel := context.WithTimeout(ctx, krakenReadyWithin)
	defer cancel()
	return k.procs.Await(ctx, func() error {
		_, err := krakenRequest(ctx, h, method, path, nil)
		return err
	})
}

// krakenRequest calls the program on a host over its loopback. body may be nil.
func krakenRequest(ctx context.Context, h lab.Host, method, path string, body *io.SectionReader) (http.Header, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://127.0.0.1:"+krakenHTTPPort+path, nil)
	if err != nil {
		return nil, err
	}
	if body != nil {
		req.Body, req.ContentLength = io.NopCloser(body), body.Size()
		req.Header.Set("Content-Range", fmt.Sprintf("0-%d", body.Size()))
	}
	resp, err := (&http.Transport{DialContext: h.Dial, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("%s %s on %s: %w", method, path, h.Name, err)
	}
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s on %s: %s", method, path, h.Name, resp.Status)
	}
	return resp.Header, errors.Join(err, resp.Body.Close())
}

func fileSHA256(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	_, err = io.Copy(sum, f)
	return hex.EncodeToString(sum.Sum(nil)), errors.Join(err, f.Close())
}
