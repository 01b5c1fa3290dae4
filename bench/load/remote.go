package load

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const cleanUpTimeout = 10 * time.Minute

// remote is an existing cluster. Its apps run no program, so they take no port from other apps.
type remote struct {
	cfg    *config
	client *client.Client
	runID  string // is in every artifact, so that nothing else has the same digest
	dir    string // has each app's newest pushed release

	mu          sync.Mutex
	created     []string
	artifacts   map[starling.Digest]bool
	deployments []*record
}

func (c *config) runRemote(ctx context.Context, tell trial.Progress) (out *trial.Outcome, err error) {
	access := client.FromEnv()
	access.Addr, access.Token, access.CACert = c.addr, cmp.Or(c.token, access.Token), cmp.Or(c.caCert, access.CACert)
	r := &remote{cfg: c, runID: rand.Text(), artifacts: map[starling.Digest]bool{}}
	if r.client, err = client.New(access); err != nil {
		return nil, err
	}
	if err := r.checkPrefix(ctx); err != nil {
		return nil, err
	}
	if r.dir, err = os.MkdirTemp(c.dir, "starling-load-"); err != nil {
		return nil, err
	}
	defer func() { addError(out, &err, os.RemoveAll(r.dir)) }()
	plans := planApps(c.prefix, c.apps)
	for i := range plans {
		plans[i].targets = c.targets
	}
	defer func() {
		tell.Tell("removing apps and artifacts", 0, 0, "")
		addError(out, &err, r.cleanUp(ctx))
	}()
	d := &driver{cfg: c, cluster: r, apps: newApps(plans), clock: clock(time.Now()), tell: tell}
	if err := createApps(ctx, d.apps, tell, r.createApp); err != nil {
		return nil, err
	}
	if err := d.prepare(ctx); err != nil {
		return nil, err
	}
	records := d.run(ctx, "deploying", planSteps(c.random(streamSteps), plans, c.deployments), c.interval(), nil)
	res := &result{Truth: "api", Seed: c.seed, summary: summarize(records, c.deployments, nil)}
	if res.endState, err = d.catchUp(ctx); err != nil {
		return nil, err
	}
	out = res.outcome()
	out.Notes = append(out.Notes, "outcomes are those that the API reports; the machines were not inspected")
	return out, nil
}

// addError fails a run after its cleanup, without discarding a finished report.
func addError(out *trial.Outcome, runErr *error, err error) {
	if out != nil {
		runErr = &out.Broken
	}
	*runErr = errors.Join(*runErr, err)
}

func (r *remote) checkPrefix(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	apps, err := r.client.Apps(ctx)
	if err != nil {
		return fmt.Errorf("list apps: %w", err)
	}
	for _, a := range apps {
		if strings.HasPrefix(a.Name, r.cfg.prefix+"-") {
			return starling.Invalidf("prefix", "app %s exists already: choose another --prefix", a.Name)
		}
	}
	return nil
}

func (r *remote) createApp(ctx context.Context, a *appPlan) error {
	_, err := r.client.ApplyApp(ctx, a.spec(), new(uint64(0)))
	if answer, ok := errors.AsType[*client.Error](err); !ok || answer.Status >= http.StatusInternalServerError {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.created = append(r.created, a.name) // unless it was refused, it may exist
	}
	return err
}

func (r *remote) api(*appPlan) *client.Client { return r.client }

func (r *remote) submit(ctx context.Context, records []*record) error {
	r.mu.Lock()
	r.deployments = append(r.deployments, records...)
	r.mu.Unlock()
	source := r.pushArtifact
	if r.cfg.git != "" {
		source = r.changeBuild
	}
	var g errgroup.Group
	g.SetLimit(parallelApps)
	for _, rec := range records {
		g.Go(func() error {
			sub, files := starling.Submission{App: rec.app.name}, rec.files()
			files["run"] = r.runID
			if err := source(ctx, rec.app, files, &sub); err != nil {
				return err
			}
			return rec.create(ctx, func(ctx context.Context, key string) (*starling.Deployment, error) {
				sub.IdempotencyKey = key
				return r.client.Submit(ctx, sub)
			})
		})
	}
	return g.Wait()
}

// uninterrupted repeats a request like whileUnavailable, but lets each attempt finish, because an interrupted one could
// take effect after the cleanup.
func uninterrupted(ctx context.Context, request func(context.Context) error) error {
	return whileUnavailable(ctx, func(ctx context.Context) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
		defer cancel()
		return request(ctx)
	})
}

// changeBuild makes the build command write the release, so that the repository is only read.
func (r *remote) changeBuild(ctx context.Context, a *appPlan, files map[string]string, sub *starling.Submission) error {
	script := []string{"mkdir " + r.runID, r.cfg.content.Script(r.runID, r.runID+a.name)}
	for name, content := range files {
		script = append(script, fmt.Sprintf("printf '%s' >%s/%s", content, r.runID, name))
	}
	spec := a.spec()
	spec.Source.Git, sub.Ref = r.cfg.git, r.cfg.ref
	spec.Build = &starling.BuildSpec{Command: []string{"sh", "-ec", strings.Join(script, "; ")}, Output: r.runID}
	return uninterrupted(ctx, func(ctx context.Context) error {
		_, err := r.client.ApplyApp(ctx, spec, nil)
		return err
	})
}

func (r *remote) pushArtifact(ctx context.Context, a *appPlan, files map[string]string, sub *starling.Submission) (err error) {
	dir := filepath.Join(r.dir, a.name) // an app pushes one release at a time
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, root.Close()) }()
	for name, content := range files {
		if err := root.WriteFile(name, []byte(content), 0o644); err != nil {
			return err
		}
	}
	if err := r.cfg.content.Write(ctx, root); err != nil {
		return err
	}
	manifest, err := (&artifact.Packing{SmallChunks: true}).Pack(ctx, root, func(p artifact.Piece) error {
		return whileUnavailable(ctx, func(ctx context.Context) error {
			missing, err := r.client.MissingChunks(ctx, []starling.Digest{p.Digest})
			if err != nil || len(missing) == 0 {
				return err
			}
			return r.client.PutChunk(ctx, p.Digest, p.Data)
		})
	})
	if err != nil {
		return err
	}
	encoded, err := manifest.Encode()
	if err != nil {
		return err
	}
	sub.Artifact = starling.DigestOf(encoded)
	r.addArtifact(sub.Artifact)
	return uninterrupted(ctx, func(ctx context.Context) error {
		_, err := r.client.RegisterArtifact(ctx, a.name, encoded)
		return err
	})
}

func (r *remote) addArtifact(d starling.Digest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !d.IsZero() {
		r.artifacts[d] = true
	}
}

func (r *remote) mismatches(rec *record) []string {
	if rec.succeeded() && rec.deployment.Machines.Healthy == 0 {
		return []string{"no machine runs it: check --targets"}
	}
	return nil
}

// endState counts the wrong machines of the worst app, because the API does not name them and all apps have the same targets.
func (r *remote) endState(ctx context.Context, apps []*app) (state endState, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	list, err := r.client.AppStatuses(ctx, "")
	if err != nil {
		return state, err
	}
	for _, a := range apps {
		i := slices.IndexFunc(list.Apps, func(s starling.AppStatus) bool { return s.Name == a.name && s.Census != nil })
		if i < 0 {
			return state, fmt.Errorf("the API does not report what the machines of %s run", a.name)
		}
		if other := list.Apps[i].Census.Other; other > 0 {
			state.MachinesWrong = max(state.MachinesWrong, other)
			state.Wrong = append(state.Wrong, fmt.Sprintf("%s: %d machines run another release", a.name, other))
		}
	}
	return state, nil
}

// cleanUp removes the apps and their artifacts, even if ctx has ended.
func (r *remote) cleanUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTimeout)
	defer cancel()
	r.cfg.log.Info("removing the test's apps and artifacts", "apps", len(r.created))
	appsErr := forEach(ctx, r.created, r.deleteApp)
	if appsErr != nil {
		appsErr = fmt.Errorf("apps named %s-N remain; remove them with starling app delete: %w", r.cfg.prefix, appsErr)
	}
	buildsErr := forEach(ctx, r.deployments, r.addBuiltArtifact)
	err := forEach(ctx, slices.Collect(maps.Keys(r.artifacts)), func(ctx context.Context, d starling.Digest) error {
		return r.client.DeleteArtifact(ctx, d, true)
	})
	if errors.Is(err, starling.ErrForbidden) {
		r.cfg.log.Warn("the test's artifacts remain, because only an operator may delete them", "artifacts", len(r.artifacts))
		err = nil
	} else if err != nil {
		err = fmt.Errorf("delete artifacts: %w", err)
	}
	return errors.Join(appsErr, buildsErr, err)
}

// addBuiltArtifact reads an unended deployment again, because its build may have finished since.
func (r *remote) addBuiltArtifact(ctx context.Context, rec *record) (err error) {
	d := &rec.deployment
	if rec.unended() && d.Artifact.IsZero() {
		if d, err = r.client.Deployment(ctx, d.ID); err != nil {
			return err
		}
	}
	r.addArtifact(d.Artifact)
	return nil
}

func (r *remote) deleteApp(ctx context.Context, name string) error {
	d, err := r.client.Order(ctx, name, starling.OrderDelete, starling.OrderOptions{Force: true, Data: true}, r.runID+name)
	if err == nil && !d.Phase.Terminal() {
		d, err = r.client.Wait(ctx, d.ID, minPoll, nil)
	}
	if err == nil && d.Phase != starling.PhaseSucceeded {
		return fmt.Errorf("the deletion of %s %s: %s", name, d.Phase, d.Reason)
	}
	return err
}

// forEach makes a request for every item, even after an error. An item that does not exist is no error.
func forEach[T any](ctx context.Context, items []T, request func(context.Context, T) error) error {
	var g errgroup.Group
	g.SetLimit(parallelApps)
	for _, item := range items {
		g.Go(func() error {
			if err := whileUnavailable(ctx, func(ctx context.Context) error { return request(ctx, item) }); !errors.Is(err, starling.ErrNotFound) {
				return err
			}
			return nil
		})
	}
	return g.Wait()
}
