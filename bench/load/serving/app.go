package serving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/bench/load/outage"
	"github.com/starlingdeploy/starling/bench/load/testapp"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/config/appfile"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	firstFixedPort   = 3000
	deregisterMargin = 3 * time.Second // above the balancer's delay
	deregisterLevel  = 8               // from which servers accept deregister_delay
	assetsLevel      = 10              // from which servers accept assets
	assumedCap       = "25%"           // if init writes no max_unavailable
)

type app struct {
	name    string
	api     *client.Client
	dir     string // in which releases are packed
	program string // the file that its run command names
	keep    int    // releases whose assets every machine must serve; 0 without the assets setting

	newest atomic.Int64 // the version that was pushed last

	mu    sync.Mutex
	judge *outage.Judge
}

func (a *app) report(event func(j *outage.Judge, now time.Time)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	event(a.judge, time.Now())
}

func (a *app) note(format string, args ...any) {
	a.report(func(j *outage.Judge, now time.Time) { j.Note(now, "", fmt.Sprintf(format, args...)) })
}

func (r *run) createApp(ctx context.Context, index int) error {
	name := fmt.Sprintf("%s-%d", r.Prefix, index+1)
	dir := filepath.Join(r.world.Dir, "apps", name)
	deploy, err := InitSettings(ctx, r.Bin, dir, index)
	if err != nil {
		return fmt.Errorf("starling init for %s: %w", name, err)
	}
	var limit func(int) int
	if stopsFirst(index) {
		allowed, err := starling.ParseAllowance(cmp.Or(deploy.Strategy.MaxUnavailable, assumedCap))
		if err != nil {
			return err
		}
		limit = func(machines int) int { return max(1, allowed.Machines, int(allowed.Share*float64(machines))) }
	}
	machines := place(index, r.machines[:r.Machines], r.machines[r.Machines:])
	a := &app{name: name, api: r.world.APIs[machines[0].Region], dir: filepath.Join(dir, "release"), program: deploy.Run[0], judge: outage.New(name, limit)}
	r.apps = append(r.apps, a)
	var names []string
	for _, m := range machines {
		m.apps[name], names = a, append(names, m.Name)
	}
	deploy.Targets = "name in (" + strings.Join(names, ", ") + ")"
	leader, err := a.api.Leader(ctx)
	if err != nil {
		return err
	}
	if delay := r.BalancerDelay + deregisterMargin; leader.Level >= deregisterLevel {
		deploy.DeregisterDelay, r.result.DeregisterDelayS = starling.Duration(delay), delay.Seconds()
	}
	if !stopsFirst(index) && leader.Level >= assetsLevel {
		deploy.Assets, a.keep = map[string]string{testapp.AssetPrefix: testapp.AssetDir}, cmp.Or(deploy.Keep, starling.DefaultKeep)
	}
	if _, err := a.api.ApplyApp(ctx, starling.App{Name: name, Deploy: *deploy}, nil); err != nil {
		return fmt.Errorf("create app %s: %w", name, err)
	}
	return os.MkdirAll(filepath.Join(a.dir, filepath.Dir(a.program)), 0o755)
}

// source is what init inspects. It is never compiled.
const source = `package main

func main() {
	http.HandleFunc("/healthz", healthy)
	http.ListenAndServe(%s, nil)
}
`

// InitSettings returns what the binary under test writes for a Go server. One with a fixed port stops first.
func InitSettings(ctx context.Context, bin, dir string, index int) (*starling.DeploySpec, error) {
	address := `":"+os.Getenv("PORT")`
	if stopsFirst(index) {
		address = fmt.Sprintf(`":%d"`, firstFixedPort+index)
	}
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module server\n"), 0o644),
		os.WriteFile(filepath.Join(dir, "main.go"), fmt.Appendf(nil, source, address), 0o644)); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, bin, "init", dir)
	cmd.Env = []string{"HOME=" + dir} // so that it finds neither the user's cluster nor git
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	path := filepath.Join(dir, "starling.hcl")
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	apps, err := appfile.Parse(path, text)
	if err != nil {
		return nil, err
	}
	d := &apps[0].Deploy
	if len(d.Run) != 1 || (d.Switch == starling.SwitchStopFirst) != stopsFirst(index) {
		return nil, fmt.Errorf("unexpected run %q or switch %q", d.Run, d.Switch)
	}
	return d, nil
}

// push uploads a release: a script that runs this program as the test app, and its assets.
func (a *app) push(ctx context.Context, release testapp.Release) (digest starling.Digest, err error) {
	script, err := release.Script()
	if err != nil {
		return digest, err
	}
	root, err := os.OpenRoot(a.dir)
	if err != nil {
		return digest, err
	}
	defer root.Close()
	if err := errors.Join(root.WriteFile(a.program, []byte(script), 0o755), writeAssets(root, release)); err != nil {
		return digest, err
	}
	a.newest.Store(int64(release.Version))
	record, err := rig.PushFolder(ctx, a.api, a.name, a.dir, artifact.Packing{})
	if err != nil {
		return digest, err
	}
	return record.Digest, nil
}
