package bench

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"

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

func (c SwarmConfig) krakenSystem(name string, s *stand) system {
	version := "unknown" // a source archive has no commit
	if out, err := exec.Command("git", "--git-dir", filepath.Join(c.Kraken, ".git"), "rev-parse", "HEAD").Output(); err == nil {
		version = fmt.Sprintf("%.8s", out)
	}
	return system{name: name, version: version, run: func(ctx context.Context, seed uint64) (*Round, error) {
		k := &krakenCluster{cfg: c, stand: s, settings: c.krakenSettings(name, s.coordinator().IP, s.seedHosts()[0].IP)}
		return k.round(ctx, seed)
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
