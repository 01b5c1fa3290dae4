package soak

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha3"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

type action string

const (
	release  action = "release"
	failure  action = "failure" // of the build, or of a hook after the switch
	rollback action = "rollback"
	deletion action = "deletion"
)

const (
	cycleRounds  = 25 // after which the actions repeat, so that every thousand has the same ones
	contentBytes = 64 << 10
)

// app deploys one app, and knows what the machines must have.
type app struct {
	index    int
	cluster  *rig.Cluster
	repo     *rig.Repository // nil: releases are pushed
	machines []*devcluster.Proc

	deletions         int
	current, previous string // seeds of the releases' content; empty: none
	last              action
	took              time.Duration
}

func (a *app) built() bool { return a.index%10 == 0 }
func (a *app) runs() bool  { return a.index == 1 || a.index == 2 }

// name changes with every second deletion, so that names are both reused and abandoned.
func (a *app) name() string { return fmt.Sprintf("app%d-%d", a.index, a.deletions/2) }

// actionAt never deletes apps with an odd index, because a deletion frees whatever an app has accumulated.
func (a *app) actionAt(round int) action {
	switch step := (round + 7*a.index) % cycleRounds; {
	case a.previous == "":
		return release
	case step == 3 || step == 15:
		return failure
	case step == 6 || step == 19:
		return rollback
	case step == 8 && a.index%2 == 0:
		return deletion
	}
	return release
}

func content(seed string) []byte { return sha3.SumSHAKE128([]byte(seed), contentBytes) }

// step makes one deployment and checks its outcome.
func (a *app) step(ctx context.Context, act action) error {
	d, err := a.submit(ctx, act)
	if err == nil {
		d, err = a.cluster.API.Wait(ctx, d.ID, pollEvery, nil)
	}
	if err == nil {
		err = trial.Wrong(a.check(ctx, act, d))
	}
	if err != nil {
		return fmt.Errorf("%s of %s: %w", act, a.name(), err)
	}
	if a.last, a.took = act, d.EndedAt.Sub(d.CreatedAt); act == deletion {
		a.deletions++
		if repo := a.repo; repo != nil {
			a.repo = nil
			return os.RemoveAll(repo.Dir)
		}
	}
	return nil
}

func (a *app) check(ctx context.Context, act action, d *starling.Deployment) error {
	switch {
	case act == failure && d.Phase == starling.PhaseFailed && strings.Contains(d.Reason, "exit"), act == deletion && d.Phase == starling.PhaseSucceeded:
		return rig.Eventually(ctx, pollEvery, roundTimeout, a.checkMachines) // machines revert and remove files after the end
	case act != failure && d.Phase == starling.PhaseSucceeded:
		return a.checkMachines()
	}
	return fmt.Errorf("deployment %s %s: %s", d.ID, d.Phase, d.Reason)
}

func (a *app) checkMachines() error {
	for _, m := range a.machines {
		got, err := os.ReadFile(filepath.Join(m.AppDir(a.name()), "current", "content"))
		switch {
		case a.current == "" && errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return err
		case !bytes.Equal(got, content(a.current)):
			return fmt.Errorf("%s has the wrong release", m.Name)
		}
	}
	return nil
}

func (a *app) submit(ctx context.Context, act action) (*starling.Deployment, error) {
	seed := rand.Text()
	switch {
	case act == rollback:
		a.current, a.previous = a.previous, ""
		return a.cluster.API.Rollback(ctx, a.name(), 0, seed)
	case act == deletion:
		a.current, a.previous = "", ""
		return a.cluster.API.Order(ctx, a.name(), starling.OrderDelete, starling.OrderOptions{Data: true}, seed)
	case a.current == "", act == failure, a.last == failure:
		if err := a.apply(ctx, act); err != nil {
			return nil, err
		}
	}
	files := rig.Files{"content": string(content(seed)), "good": ""}
	if act == release {
		a.current, a.previous, files["good"] = seed, a.current, "yes"
	}
	sub, err := a.cluster.Release(ctx, a.cluster.API, a.name(), a.repo, files)
	if err != nil {
		return nil, err
	}
	sub.IdempotencyKey = seed
	return a.cluster.API.Submit(ctx, sub)
}

func (a *app) apply(ctx context.Context, act action) error {
	spec := starling.App{Name: a.name(), Deploy: starling.DeploySpec{
		Targets: "role == web", Deadline: starling.Duration(2 * time.Minute),
		Strategy: starling.Strategy{Waves: []string{"100%"}, MaxFailed: "0", AutoRevert: true},
	}}
	if a.built() {
		a.repo = cmp.Or(a.repo, &rig.Repository{Dir: filepath.Join(a.cluster.Dir, fmt.Sprintf("source%d-%d", a.index, a.deletions))})
		spec.Source.Git = a.repo.Dir
		spec.Build = &starling.BuildSpec{Command: []string{"sh", "-ec", `test -s good; mkdir -p out "$XDG_CACHE_HOME"; cp content good out; cp content "$XDG_CACHE_HOME"`}, Output: "out"}
	}
	if act == failure { // not always, because a process costs more than the rest of a deployment
		spec.Deploy.Hooks.Post = []string{"test", "-s", "good"}
	}
	if a.runs() {
		spec.Deploy.Run = []string{"sleep", "1000000"}
		spec.Deploy.Drain = starling.Duration(10 * time.Millisecond)
		spec.Deploy.Health = &starling.Health{Exec: []string{"true"}, Interval: starling.Duration(time.Second), HealthyAfter: starling.Duration(pollEvery)}
	}
	spec.SetDefaults()
	_, err := a.cluster.API.ApplyApp(ctx, spec, nil)
	return err
}
