package agent

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/agent/driver/container"
	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// BenchmarkContainerNetwork compares container.port with the host's network. Both are behind the TCP proxy.
func BenchmarkContainerNetwork(b *testing.B) {
	needPrivateNetworks(b)
	testimage.NeedRuntime(b, "runc")
	b.Run("host", func(b *testing.B) { benchmarkNetwork(b, &starling.Container{}, "ok", "127.0.0.1") })
	b.Run("private", func(b *testing.B) {
		benchmarkNetwork(b, &starling.Container{Port: 80}, "all-ipv4", "host.docker.internal")
	})
}

func benchmarkNetwork(b *testing.B, spec *starling.Container, mode, host string) {
	const size, parallelism = 64 << 20, 8
	r := newRegion(b)
	r.startCache()
	m := r.machine("m1", kept(b))
	m.deploy(helperImage(b, "v1", mode, nil), starling.MachineHealthy, inContainer, proxied, tcpCheck, func(g *starling.Goal) { g.Deploy.Container = spec })
	url := fmt.Sprint("http://127.0.0.1:", m.port)
	b.Run("start", func(b *testing.B) {
		store := container.Store{Dir: m.dir + "/" + containersDir, Keeper: []string{testapp.Helper(b), "helper-keeper"}}
		c, err := store.Open(m.app("current"), m.app(dataName), m.app(volumesName), "", spec)
		succeed(b, err)
		for b.Loop() {
			succeed(b, c.Preflight(b.Context(), &starling.DeploySpec{}, c.Env()["PATH"]))
		}
		b.ReportMetric(m.networkMB(), "idle-MB")
	})
	for _, name := range []string{"requests", "connections"} {
		b.Run(name, func(b *testing.B) {
			b.SetParallelism(parallelism)
			b.RunParallel(func(pb *testing.PB) {
				client := &http.Client{Transport: &http.Transport{DisableKeepAlives: name == "connections"}}
				defer client.CloseIdleConnections()
				for pb.Next() {
					if err := testapp.GetOK(client, url+"/recover"); err != nil {
						b.Error(err)
					}
				}
			})
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "req/s")
		})
	}
	b.Run("inbound", func(b *testing.B) {
		b.SetBytes(size)
		for b.Loop() {
			res, err := m.client.Post(url+"/discard", "", io.LimitReader(endless{}, size))
			succeed(b, err)
			succeed(b, res.Body.Close())
		}
	})
	b.Run("outbound", func(b *testing.B) {
		source := strings.Replace(serveBytes(b, "127.0.0.1:0", size), "127.0.0.1", host, 1)
		b.SetBytes(size)
		for b.Loop() {
			if got := m.fresh("/download?http://" + source); got != strconv.Itoa(size) {
				b.Fatal(got)
			}
		}
		b.ReportMetric(m.networkMB(), "loaded-MB")
	})
}

// networkMB returns the anonymous memory of the sidecar and slirp4netns.
func (m *machine) networkMB() (total float64) {
	for _, pid := range append(m.processesWith("--network"), m.processesWith("--configure")...) {
		_, rest, _ := strings.Cut(testapp.ReadFileOr(proc.File(pid, "status"), ""), "RssAnon:")
		var kb float64
		_, err := fmt.Sscan(rest, &kb)
		succeed(m.r.t, err)
		total += kb / 1024
	}
	return total
}
