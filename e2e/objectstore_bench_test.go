package e2e

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/objectstore/storetest"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var refillBytes = flag.Int64("refill.bytes", 0, "size of the artifact of TestRefillSpeed; 0 skips it")

// TestRefillSpeed alternates between `rclone copy` of the stored chunks and the refill of an empty cache. Each is timed
// from the start of its process.
func TestRefillSpeed(t *testing.T) {
	if *refillBytes == 0 {
		t.Skip("benchmark: make bench-refill")
	}
	store, s, content := storetest.Start(t), newSite(t), t.TempDir()
	s.setUp("h1", "cluster", "init", "--role=server", "--object-store", testenv.WriteFile(t, "store.hcl", store.Block("")))
	api := s.operate("h1")
	s.setUp("h2", "cluster", "join", tokenIn(mustCLI(t, "cluster", "token", "--role=cache")))
	s.setUp("h3", "cluster", "join", tokenIn(mustCLI(t, "cluster", "token", "--role=machine", "--tag=role=web")))
	file, err := os.Create(content + "/data")
	s.ok(err)
	_, err = io.CopyN(file, rand.NewChaCha8([32]byte{}), *refillBytes)
	s.ok(errors.Join(err, file.Close()))
	s.apply(api, (&repo{}).app("web", func(a *starling.App) {
		a.Build, a.Deploy.Run, a.Deploy.Health, a.Deploy.Deadline = nil, nil, nil, starling.Duration(10*time.Minute)
	}))
	a, err := push(t, api, "web", content)
	s.ok(errors.Join(err, os.Remove(file.Name())))
	mustCLI(t, "deploy", "web", "--artifact", a.Digest.String())
	dir := awaitStored(t, api, 1, time.Time{}).Directory
	s.destroy("h2")
	s.ok(s.agents[s.etc("h3", "agent.hcl")].Process.Signal(syscall.SIGTERM))
	testenv.Until(t, 2*time.Minute, "the machine is gone", func() bool {
		return !strings.Contains(mustCLI(t, "node", "list", "--role=machine", "--state=alive"), "h3 ")
	})

	var ratios []float64
	for range 3 {
		copied, synced := s.timeRcloneCopy(store, dir)
		refilled, peakBytes := s.timeRefill("h2", a.Chunks)
		ratios = append(ratios, copied.Seconds()/refilled.Seconds())
		t.Logf("rclone copy %.1f s (%.1f s with sync), refill %.1f s, ratio %.2f, peak memory of the cache %d MB",
			copied.Seconds(), synced.Seconds(), refilled.Seconds(), ratios[len(ratios)-1], peakBytes/1e6)
		if peakBytes >= 400e6 {
			t.Error("the cache used 400 MB or more")
		}
	}
	if slices.Sort(ratios); ratios[1] < 0.8 {
		t.Errorf("the median ratio is %.2f, want at least 0.8", ratios[1])
	}
}

func (s *site) timeRcloneCopy(store *storetest.Server, dir string) (copied, synced time.Duration) {
	to := s.t.TempDir()
	cmd := exec.CommandContext(s.t.Context(), store.Rclone, "copy", ":s3:"+strings.TrimPrefix(store.URL, "s3://")+"/"+dir+"chunks", to, "--config=",
		"--s3-provider=Rclone", "--s3-endpoint="+store.Endpoint, "--s3-access-key-id="+storetest.AccessKey, "--s3-secret-access-key="+storetest.SecretKey)
	cmd.Env = []string{"HOME=" + to}
	syscall.Sync()
	begin := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("%v: %s", err, out)
	}
	copied = time.Since(begin)
	syscall.Sync()
	synced = time.Since(begin)
	s.ok(os.RemoveAll(to))
	return copied, synced
}

func (s *site) timeRefill(host string, chunks int) (took time.Duration, peakBytes int64) {
	blobs, config := s.roots[host]+"/var/lib/starling/blobs", s.etc(host, "agent.hcl")
	s.ok(os.RemoveAll(blobs))
	syscall.Sync()
	begin := time.Now()
	s.startAgent(config)
	defer s.destroy(host)
	testenv.Until(s.t, 5*time.Minute, "the cache is full", func() bool {
		time.Sleep(100 * time.Millisecond)
		files, err := filepath.Glob(blobs + "/chunks/*/*")
		return err == nil && len(files) >= chunks
	})
	took = time.Since(begin)
	_, peak, _ := strings.Cut(textOf(s.t, fmt.Sprintf("/proc/%d/status", s.agents[config].Process.Pid)), "VmHWM:")
	_, err := fmt.Sscan(peak, &peakBytes)
	s.ok(err)
	return took, peakBytes << 10
}
