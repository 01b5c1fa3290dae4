package update

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// proxyAPI serves the server's loopback API on its address in the lab, so that a push crosses the shaped links.
func (r *cluster) proxyAPI() error {
	server := r.network.Hosts()[0]
	listener, err := listenOn(server)
	if err != nil {
		return err
	}
	r.pushAddr = "http://" + listener.Addr().String()
	upstream := &http.Transport{DialContext: server.Dial, DisableCompression: true, MaxIdleConnsPerHost: 64}
	proxy := &http.Server{ReadHeaderTimeout: time.Minute, Handler: &httputil.ReverseProxy{
		Transport: upstream,
		Rewrite:   func(p *httputil.ProxyRequest) { p.SetURL(&url.URL{Scheme: "http", Host: r.Procs[0].HTTP}) },
	}}
	served := make(chan error, 1)
	go func() { served <- proxy.Serve(listener) }()
	r.OnClose(func() error {
		defer upstream.CloseIdleConnections()
		closeErr := proxy.Close()
		if err := <-served; !errors.Is(err, http.ErrServerClosed) {
			return errors.Join(err, closeErr)
		}
		return closeErr
	})
	return nil
}

// push runs `starling artifact push` on the last host, with a cache directory that lasts as long as the cluster.
func (r *cluster) push(ctx context.Context) (digest starling.Digest, c cost, _ error) {
	home := filepath.Join(r.Dir, "pusher")
	if err := os.MkdirAll(home, 0o700); err != nil {
		return digest, c, err
	}
	host := r.network.Hosts()[len(r.Procs)]
	cmd := rig.CommandOn(ctx, host, r.cfg.bin, "artifact", "push", "--quiet", "--addr", r.pushAddr, "--app", appName, r.src.dir())
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "XDG_CACHE_HOME=" + filepath.Join(home, "cache")}
	began := time.Now()
	out, err := rig.Output(cmd)
	if err != nil {
		return digest, c, fmt.Errorf("push: %w", err)
	}
	c.Push, c.SenderCPU = time.Since(began).Seconds(), usageOf(cmd.ProcessState).CPU
	digest, err = starling.ParseDigest(out)
	return digest, c, err
}

func listenOn(h lab.Host) (l *net.TCPListener, err error) {
	err = h.Do(func() error {
		l, err = net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(h.IP)})
		return err
	})
	return l, err
}
