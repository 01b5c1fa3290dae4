package packing

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// BuildConfig configures a benchmark of incremental builds, in which each commit changes the file VERSION. It compares
// the worker that built the previous commit with one that has neither the repository nor the build cache.
type BuildConfig struct {
	Bin, Dir        string // the starling binary; where the data goes
	Source          string // folder with the app's files
	Command, Output string
	Network         bool
	Bytes           int64 // of random data in the repository, as data/catalog.bin
	Rounds          int
	Tell            trial.Progress
}

// BuildResult is the result of BuildConfig.Run. The metrics in buildScenario describe its main fields.
type BuildResult struct {
	NewToWarm float64   `json:"new_to_warm"`
	NewS      float64   `json:"new_s"`
	WarmS     float64   `json:"warm_s"`
	ColdS     float64   `json:"cold_s"`
	RestoreS  float64   `json:"restore_s"`
	CacheMB   int       `json:"cache_mb"`
	EachNewS  []float64 `json:"each_new_s"`
	EachWarmS []float64 `json:"each_warm_s"`
}

// Bounds of a measurement of builds.
const (
	maxBuildRounds    = 100
	maxBuildDataBytes = 1 << 30
	cacheSavedWithin  = 10 * time.Minute
)

// Check validates the configuration.
func (c *BuildConfig) Check() error {
	return cmp.Or(trial.Between("--rounds", c.Rounds, 1, maxBuildRounds), trial.Between("--bytes", c.Bytes, 0, maxBuildDataBytes))
}

// Run starts a region with one worker, which loses its disk before every other build.
func (c *BuildConfig) Run(ctx context.Context) (*BuildResult, error) {
	res := &BuildResult{}
	size := devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: 1}
	err := rig.Plan{Bin: c.Bin, Dir: c.Dir, Size: size, Tell: c.Tell}.Run(ctx, func(w *rig.Cluster) error {
		b := &builds{BuildConfig: c, w: w, worker: w.WithRole(starling.RoleWorker)[0], repo: filepath.Join(w.Dir, "repo")}
		if err := b.makeApp(ctx); err != nil {
			return err
		}
		return b.measure(ctx, res)
	})
	return res, err
}

// builds is the state of one run.
type builds struct {
	*BuildConfig
	w      *rig.Cluster
	worker *devcluster.Proc
	repo   string
	done   int
}

const builtApp = "built"

var restoredLine = regexp.MustCompile(`restored the build cache, (\d+) MB, in (\S+)`)

func (b *builds) measure(ctx context.Context, res *BuildResult) (err error) {
	if res.ColdS, _, err = b.next(ctx); err != nil {
		return err
	}
	var restores []float64
	for range b.Rounds {
		warm, _, err := b.next(ctx)
		if err != nil {
			return err
		}
		if err := b.replaceWorker(ctx); err != nil {
			return err
		}
		fresh, log, err := b.next(ctx)
		if err != nil {
			return err
		}
		said := restoredLine.FindStringSubmatch(log)
		if said == nil {
			return fmt.Errorf("the new worker has restored no cache:\n%s", log)
		}
		if res.CacheMB, err = strconv.Atoi(said[1]); err != nil {
			return err
		}
		took, err := time.ParseDuration(said[2])
		if err != nil {
			return err
		}
		res.EachWarmS, res.EachNewS, restores = append(res.EachWarmS, warm), append(res.EachNewS, fresh), append(restores, took.Seconds())
	}
	res.WarmS, res.NewS, res.RestoreS = rig.Median(res.EachWarmS), rig.Median(res.EachNewS), rig.Median(restores)
	res.NewToWarm = res.NewS / res.WarmS
	return nil
}

func (b *builds) makeApp(ctx context.Context) error {
	if err := os.CopyFS(b.repo, os.DirFS(b.Source)); err != nil {
		return fmt.Errorf("--source %s: %w", b.Source, err)
	}
	// In a git worktree, the copied .git points to the original repository, which must not get our commits.
	if err := os.RemoveAll(filepath.Join(b.repo, ".git")); err != nil {
		return err
	}
	if b.Bytes > 0 {
		dir := filepath.Join(b.repo, "data")
		if err := errors.Join(os.MkdirAll(dir, 0o755), rig.WriteRandom(filepath.Join(dir, "catalog.bin"), b.Bytes, 0)); err != nil {
			return err
		}
	}
	// Repack, because a git host keeps its objects packed and does not recompress them for each client.
	for _, args := range [][]string{{"init", "--initial-branch=main"}, {"add", "--all", "--force"}, {"commit", "--message=files"}, {"repack", "-ad"}} {
		if _, err := rig.Git(ctx, b.repo, nil, args...); err != nil {
			return err
		}
	}
	return rig.ApplyApp(ctx, b.w.API, starling.App{
		Name: builtApp, Source: starling.SourceSpec{Git: b.repo},
		Build: &starling.BuildSpec{Command: []string{"sh", "-c", b.Command}, Output: b.Output, Network: b.Network},
	})
}

// commit commits a new VERSION file.
func (b *builds) commit(ctx context.Context) (sha string, err error) {
	if err := os.WriteFile(filepath.Join(b.repo, "VERSION"), fmt.Appendf(nil, "build-%d\n", b.done), 0o644); err != nil {
		return "", err
	}
	for _, args := range [][]string{{"add", "--force", "VERSION"}, {"commit", "--message=next"}} {
		if _, err := rig.Git(ctx, b.repo, nil, args...); err != nil {
			return "", err
		}
	}
	return rig.Git(ctx, b.repo, nil, "rev-parse", "HEAD")
}

// next deploys a new commit, and returns its build's time and log once the region is idle again.
func (b *builds) next(ctx context.Context) (seconds float64, log string, err error) {
	b.Tell.Tell("building", float64(b.done), float64(1+2*b.Rounds), "builds")
	sha, err := b.commit(ctx)
	if err != nil {
		return 0, "", err
	}
	d, err := rig.Deploy(ctx, b.w.API, starling.Submission{App: builtApp, SHA: sha}, 200*time.Millisecond)
	if err != nil {
		return 0, "", err
	}
	if !d.Sandboxed {
		return 0, "", errors.New("workers share build caches only if builds have a sandbox: apt-get install bubblewrap")
	}
	var text strings.Builder
	if _, err := b.w.API.BuildLog(ctx, d.ID, 0, false, &text); err != nil {
		return 0, "", err
	}
	b.done++
	return float64(d.Timings.BuildMS) / 1000, text.String(), b.awaitSave(ctx)
}

// awaitSave waits until the worker has saved the cache of every build.
func (b *builds) awaitSave(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cacheSavedWithin)
	defer cancel()
	for {
		log, err := os.ReadFile(b.worker.Log)
		if err != nil || bytes.Count(log, []byte("build cache saved")) >= b.done {
			return err
		}
		if bytes.Contains(log, []byte("cache could not be saved")) || retry.Sleep(ctx, 50*time.Millisecond) != nil {
			return errors.Join(ctx.Err(), fmt.Errorf("the worker has not saved its cache:\n%s", b.worker.Tail()))
		}
	}
}

// replaceWorker restarts the worker without its data. The data is renamed, not removed: ext4 creates files slowly where
// many have just been removed, which would not affect a new worker.
func (b *builds) replaceWorker(ctx context.Context) error {
	if err := b.worker.Signal(syscall.SIGTERM, 20*time.Second); err != nil {
		return err
	}
	data := filepath.Join(b.worker.DataDir(), "build")
	if err := os.Rename(data, fmt.Sprint(data, "-", b.done)); err != nil {
		return err
	}
	if err := b.w.StartOne(b.worker); err != nil {
		return err
	}
	_, err := b.w.Ready(ctx)
	return err
}

func BuildScenario(env rig.Env) *trial.Scenario {
	var c BuildConfig
	s := trial.New("build", "A build on a worker that never saw the app, beside one that did")
	s.Params.StringVar(&c.Source, "source", "examples/hello", "the `folder` with the app's files")
	s.Params.StringVar(&c.Command, "command", "./build.sh", "that builds it, for sh")
	s.Params.StringVar(&c.Output, "output", "out", "what of the checkout is the artifact")
	s.Params.BoolVar(&c.Network, "network", false, "the command may use the network")
	trial.BytesVar(s.Params, &c.Bytes, "bytes", 0, "of random data that the repository has beside the files; the demo's has 48 MiB")
	s.Params.IntVar(&c.Rounds, "rounds", 3, "builds of each kind, in turns")
	rig.StarlingBinary(s, &c.Bin, env)
	rig.Folder(s, &c.Dir, env.Temp)
	s.Metrics = []trial.Metric{
		{Name: "new_to_warm", Unit: "×", Better: trial.Lower, Help: "new_s ÷ warm_s"},
		{Name: "new_s", Unit: "s", Better: trial.Lower, Help: "from lease to artifact on a worker with an empty disk, median"},
		{Name: "warm_s", Unit: "s", Better: trial.Lower, Help: "the same on the worker that built the commit before"},
		{Name: "cold_s", Unit: "s", Help: "the app's first build, without any cache"},
		{Name: "restore_s", Unit: "s", Better: trial.Lower, Help: "of new_s, to lay out the cache while the repository is fetched, median"},
		{Name: "cache_mb", Unit: "MB", Help: "that were laid out last"},
	}
	trial.Bind(s, &c, &c.Tell, nil)
	return s
}
