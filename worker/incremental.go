package worker

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/worker/pristine"
)

// checkoutKey is what two builds must have in common to use the same checkout.
type checkoutKey struct {
	app, repo string
	deletedAt int64 // of the previous app with this name, in Unix microseconds
	diskMB    int64 // the previous commit's files might exceed a lower limit
	noLFS     bool
}

// keptCheckout is what the worker remembers about a checkout from one build to the next.
type keptCheckout struct {
	key     checkoutKey
	record  pristine.Record
	history artifact.PackHistory // refers to the versions of record
	lfs     map[string]pointer   // files that Git LFS content has replaced, by path
	built   *packed              // an earlier result, or nil
	survey  *pristine.Survey     // from before relocation, whose changes the next Retain removes; or nil
	bytes   int64
	used    time.Time // nothing in the app's build cache is newer
}

func (k *keptCheckout) recorded() bool { return k != nil && k.record.Len() > 0 }

func (k *keptCheckout) reset() { *k = keptCheckout{key: k.key} }

// plainDirs returns the directories of a finished build in which there is nothing to relocate.
func (k *keptCheckout) plainDirs(src string, special func(base string) bool) map[string]bool {
	if !k.recorded() {
		return nil
	}
	var err error
	if k.survey, err = k.record.Survey(src); err != nil {
		return nil // clean reports the error
	}
	return k.record.PlainDirs(src, k.survey, special)
}

// clean removes everything but the unmodified files.
func (k *keptCheckout) clean(src string) (err error) {
	survey := k.survey
	if survey == nil {
		if survey, err = k.record.Survey(src); err != nil {
			return err
		}
	}
	k.survey, k.bytes = nil, survey.Bytes
	for _, path := range survey.Changed {
		if err := removeTree(path); err != nil {
			return err
		}
	}
	return nil
}

// retainedLFS returns the pointer of a file that still has its Git LFS content from an earlier build.
func (k *keptCheckout) retainedLFS(name string) (pointer, bool) {
	if k == nil || !k.record.Retained(name) {
		return pointer{}, false
	}
	p, ok := k.lfs[name]
	return p, ok
}

// fileTime returns the modification time for the next build's files. git status reads every file that is from the same
// second as the index, so the time is a second ago if that is still clearly after the previous build.
func (k *keptCheckout) fileTime() time.Time {
	if time.Since(k.used) > 2*time.Second {
		return time.Now().Add(-time.Second)
	}
	return time.Now()
}

// takeCheckout moves the app's kept checkout, if any, into a new workspace.
func (w *Worker) takeCheckout(job *rpc.Job, ws *workspace) {
	if ws.temporary || ws.docker != nil { // the latter changes the files' owner and mode
		return
	}
	app := &job.App
	key := checkoutKey{app: app.Name, repo: app.Source.Git, deletedAt: app.DeletedAt.UnixMicro(), diskMB: app.Build.DiskMB}
	key.noLFS, _ = skipsOf(w.envWith(app.Build.Env))
	ws.kept = w.checkouts.take(key, ws.src())
	if ws.kept != nil && job.Cache.Lease > w.states.lease(app.Name) { // another worker has built the app since
		ws.kept.used = time.Now()
	}
}

// writeFiles brings a worktree to its commit, including Git LFS content. If a kept checkout cannot be updated, it starts
// again from an empty directory.
func (c *checkout) writeFiles(ctx context.Context, t *worktree, p *part) error {
	if t.kept.recorded() {
		written, err := t.update(ctx)
		if err == nil {
			if err := c.fillLFS(ctx, t, p); err != nil {
				return err
			}
			err = t.seal()
		}
		if err == nil {
			c.out.printf("reusing the previous checkout; files written: %d", written)
			return nil
		}
		c.out.printf("checking out all files: %v", err)
		t.kept.reset()
	}
	if err := t.write(ctx); err != nil {
		return fmt.Errorf("checkout of %s: %w", t.commit, err)
	}
	if err := c.fillLFS(ctx, t, p); err != nil || t.kept == nil {
		return err
	}
	if err := t.seal(); err != nil {
		c.out.printf("the checkout will not be kept: %v", err)
		t.kept.reset()
	}
	return nil
}

// update writes the files that a kept checkout lacks, and returns their number.
func (t *worktree) update(ctx context.Context) (int, error) {
	if err := t.writeIndex(ctx); err != nil {
		return 0, err
	}
	missing, err := t.kept.record.Retain(t.dir, t.commit, removeTree)
	if err != nil || len(missing) == 0 {
		return 0, err
	}
	names := strings.NewReader(strings.Join(missing, "\x00") + "\x00")
	_, err = t.git.call(ctx, gitCall{repo: t.mirror, env: t.env(), input: names}, "checkout-index", "-z", "--stdin")
	return len(missing), err
}

// seal records the finished worktree.
func (t *worktree) seal() error {
	lfs := make(map[string]pointer, len(t.lfs))
	for _, p := range t.lfs {
		if _, ok := t.kept.retainedLFS(p.name); !ok { // it may have been retained as a pointer
			t.kept.record.Rewritten(p.name)
		}
		lfs[p.name] = p
	}
	t.kept.lfs = lfs
	return t.kept.record.Seal(t.dir, t.commit, t.kept.fileTime())
}
