package wan

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/serve"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	bulkApp = "bulk"
	// listChecksums lists a tree's files without any of the product's code. Each artifact carries the list as CHECKSUMS.
	listChecksums = `find . -type f ! -name CHECKSUMS -print0 | LC_ALL=C sort -z | xargs -0 cksum`
	// wanBuildScript takes a command that prints random bytes, and their number.
	wanBuildScript = `mkdir out; cp server VERSION out/
xargs -0r cp --parents --no-preserve=mode -t out <programs
cd out; %s | head -c %d >data
` + listChecksums + ` >CHECKSUMS`
	repeatableRandom = `openssl enc -aes-128-ctr -K $(printf %032d 0) -iv $(printf %032d 0) </dev/zero 2>/dev/null`
	// commitVersion writes its argument into VERSION, commits all files, and prints the commit.
	commitVersion = `echo "$1" >VERSION; git add --all
git -c user.name=Bench -c user.email=bench@starling.example commit -qm release; git rev-parse HEAD`
)

// preparePush stores random bytes in the home.
func (r *wanRun) preparePush(ctx context.Context) (starling.Submission, error) {
	a, err := rig.PushRandom(ctx, r.api, r.world.Dir, r.Bytes, r.Seed, artifact.Packing{}, func(name string) error {
		_, err := rig.Output(rig.Script(ctx, filepath.Dir(name), listChecksums+" >CHECKSUMS"))
		return err
	})
	if err != nil {
		return starling.Submission{}, fmt.Errorf("push the artifact: %w", err)
	}
	return starling.Submission{App: bulkApp, Artifact: a.Digest}, rig.ApplyApp(ctx, r.api, starling.App{Name: bulkApp})
}

// prepareCommit makes a commit whose build yields an HTTP server, installed programs up to a quarter of the size,
// and random bytes for the rest.
func (r *wanRun) prepareCommit(ctx context.Context) (starling.Submission, error) {
	s := starling.Submission{App: bulkApp}
	server, err := r.serverProgram()
	if err != nil {
		return s, err
	}
	serverBytes := int64(len(server))
	if r.Bytes < serverBytes {
		return s, starling.Invalidf("--bytes", "--build needs at least %d, the size of the app's server", serverBytes)
	}
	programs, programBytes, err := installedPrograms(r.Bytes/4 - serverBytes)
	if err != nil {
		return s, err
	}
	repo := filepath.Join(r.world.Dir, "repo")
	if err := errors.Join(os.Mkdir(repo, 0o755), os.WriteFile(filepath.Join(repo, "programs"), programs, 0o644),
		os.WriteFile(filepath.Join(repo, "server"), server, 0o755)); err != nil {
		return s, err
	}
	s.SHA, err = rig.Output(rig.Script(ctx, repo, "git init -q --initial-branch=main; git config core.compression 0; "+commitVersion, "1"))
	if err != nil {
		return s, fmt.Errorf("make the commit: %w", err)
	}
	random := "cat /dev/urandom"
	if r.Update {
		random = repeatableRandom
	}
	script := fmt.Sprintf(wanBuildScript, random, r.Bytes-serverBytes-programBytes)
	return s, rig.ApplyApp(ctx, r.api, starling.App{
		Name: bulkApp, Source: starling.SourceSpec{Git: repo},
		Build: &starling.BuildSpec{Command: []string{"sh", "-ec", script}, Output: "out"},
		Deploy: starling.DeploySpec{
			Run: []string{"./server", serve.AnswerCommand},
			Health: &starling.Health{
				HTTP: "http://127.0.0.1:$PORT/", Interval: starling.Duration(200 * time.Millisecond), HealthyAfter: starling.Duration(time.Second),
			},
		},
	})
}

// measureUpdate deploys a commit that changes one line of the release.
func (r *wanRun) measureUpdate(ctx context.Context) (*WANUpdate, error) {
	sha, err := rig.Output(rig.Script(ctx, filepath.Join(r.world.Dir, "repo"), commitVersion, "2"))
	if err != nil {
		return nil, fmt.Errorf("change a line: %w", err)
	}
	r.Cut = 0
	t := &wanTransfer{wanRun: r}
	if err := t.run(ctx, starling.Submission{App: bulkApp, SHA: sha}); err != nil {
		return nil, err
	}
	took := t.deployment.Timings
	return &WANUpdate{
		BuildS: float64(took.BuildMS) / 1000, StageS: float64(took.StageMS) / 1000,
		HealthyS: float64(took.TotalMS-took.QueuedMS-took.BuildMS) / 1000, WireBytes: t.inbound(r.Regions - 1).Bytes,
	}, r.verify(ctx)
}

// serverProgram returns this program or, if the artifact is too small for it, a script that starts it.
func (r *wanRun) serverProgram() ([]byte, error) {
	program, err := os.ReadFile(r.Self)
	if err != nil || int64(len(program)) <= r.Bytes {
		return program, err
	}
	return fmt.Appendf(nil, "#!/bin/sh\nexec '%s' \"$@\"\n", strings.ReplaceAll(r.Self, "'", `'\''`)), nil
}

// installedPrograms lists executables and shared libraries that a build can read, up to a total size.
// Each name ends with NUL.
func installedPrograms(maxBytes int64) (names []byte, total int64, err error) {
	const minFileBytes = 64 << 10
	visit := func(name string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		mode, size := info.Mode(), info.Size()
		program := mode.IsRegular() && mode&0o004 != 0 && (mode&0o001 != 0 || strings.Contains(e.Name(), ".so"))
		switch {
		case maxBytes-total < minFileBytes:
			return fs.SkipAll
		case mode.IsDir() && mode&0o005 != 0o005:
			return fs.SkipDir
		case program && size >= minFileBytes && total+size <= maxBytes:
			names, total = append(append(names, name...), 0), total+size
		}
		return nil
	}
	err = errors.Join(filepath.WalkDir("/usr/bin", visit), filepath.WalkDir("/usr/lib", visit))
	return names, total, err
}

// verify compares each machine's release with the checksums taken at the source.
func (r *wanRun) verify(ctx context.Context) error {
	for i, p := range r.world.WithRole(starling.RoleMachine) {
		r.Tell.Tell("verifying files", float64(i), float64(r.Regions), "machines")
		release := filepath.Join(p.AppDir(bulkApp), "current")
		if _, err := rig.Output(rig.Script(ctx, release, listChecksums+" | diff CHECKSUMS - >&2")); err != nil {
			return fmt.Errorf("verify the files of %s: %w", p.Name, err)
		}
	}
	return nil
}
