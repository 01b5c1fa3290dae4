package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The files on the disks of caches and machines decide what Starling must say and do.
func TestReleasesWithLostFiles(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 2, Servers: 1, Caches: 1, Workers: 1, Machines: 2})
	r := &roomy{cluster: c, repo: newRepo(t), r1: c.apis["r1"], r2: c.apis["r2"]}
	c.use(c.w.Named("r2-server-1"))
	app := r.repo.app("hello", func(a *starling.App) { a.Deploy.Run, a.Deploy.Health, a.Deploy.Keep = nil, nil, 2 })
	c.apply(r.r1, app)
	for i := 1; i <= 7; i++ {
		r.past = append(r.past, c.deploy(r.r1, "hello", r.repo.commit(release(fmt.Sprint("v", i), true)), starling.PhaseSucceeded))
	}
	first := append(r.chunks(r.past[0].Artifact), r.past[0].Artifact)

	t.Log("a worker does not reuse a build of which only the manifest remains")
	r.eraseChunks(r.chunks(r.past[1].Artifact))
	r.eventually(time.Minute, func() error {
		if out, _, _ := cli(t, "plan", "hello", "--sha", r.past[1].SHA); !strings.Contains(out, "files: gone") {
			return fmt.Errorf("the plan finds files: %s", out)
		}
		return nil
	})
	mustCLI(t, "deploy", "hello", "--ref", r.past[1].SHA[:12])
	c.everywhere("hello", "v2")

	t.Log("only the other region has release 1, unpinned")
	r.eraseCaches("r1-cache-1")
	r.wantCopies(1, "caches (r2)")
	mustCLI(t, "rollback", "hello", "--to", "1")
	c.everywhere("hello", "v1")

	t.Log("only machines have the running release")
	r.eraseCaches("r1-cache-1", "r2-cache-1")
	c.eventually(time.Minute, func() error {
		if slices.ContainsFunc(first, func(d starling.Digest) bool { return r.onDisk(d) != 2 }) {
			return fmt.Errorf("the caches lack files of the running release")
		}
		return nil
	})

	t.Log("lost builds are repeated, a rollback with its original settings")
	r.wantCopies(5, "gone; will be built again")
	refuses(t, "are gone")(cli(t, "deploy", "hello", "--artifact", r.past[2].Artifact.String()))
	if out, _, _ := cli(t, "plan", "hello", "--sha", r.past[2].SHA); !strings.Contains(out, "files: gone; will be built again") {
		t.Error(out)
	}
	c.deploy(r.r1, "hello", r.past[2].SHA, starling.PhaseSucceeded)
	c.everywhere("hello", "v3")
	app.Build = &starling.BuildSpec{Command: []string{"false"}, Output: "out"}
	app.SetDefaults()
	c.apply(r.r1, app)
	if out, errs, code := cli(t, "rollback", "hello", "--to", "5"); code != 0 || !strings.Contains(out+errs, "is built again") {
		t.Fatalf("exit %d: %s%s", code, out, errs)
	}
	c.everywhere("hello", "v5")

	t.Log("without a build, the rollback is refused")
	app.Build, app.Source = nil, starling.SourceSpec{}
	c.apply(r.r1, app)
	r.wantCopies(4, "gone")
	refuses(t, "the files of release 4 are gone")(cli(t, "rollback", "hello", "--to", "4"))

	t.Log("status warns until a machine with the files returns")
	machines := c.w.WithRole(starling.RoleMachine)
	for _, p := range machines {
		c.end(p.Name)
	}
	r.eraseCaches("r1-cache-1", "r2-cache-1")
	r.wantCopyWarning(true)
	c.run(machines[0])
	r.wantCopyWarning(false)
}

func (r *roomy) eraseCaches(names ...string) {
	for _, name := range names {
		r.end(name)
		if err := os.RemoveAll(filepath.Join(filepath.Dir(r.w.Named(name).Config), "data", "blobs")); err != nil {
			r.t.Fatal(err)
		}
	}
	for _, name := range names {
		r.run(r.w.Named(name))
	}
}

func (r *roomy) eraseChunks(chunks []starling.Digest) {
	for _, p := range r.w.WithRole(starling.RoleCache) {
		r.end(p.Name)
		for _, d := range chunks {
			files, err := filepath.Glob(filepath.Join(filepath.Dir(p.Config), "data", "blobs", "chunks", "*", d.Hex()+"*"))
			if err != nil || len(files) != 1 || os.Remove(files[0]) != nil {
				r.t.Fatalf("cannot remove %v: %v", files, err)
			}
		}
		r.run(p)
	}
}

func (r *roomy) wantCopies(number uint64, want string) {
	r.t.Helper()
	r.eventually(time.Minute, func() error {
		all, err := r.r2.Readiness(r.t.Context(), "hello")
		i := slices.IndexFunc(all, func(s starling.ReleaseStatus) bool { return s.Number == number })
		if i < 0 {
			return fmt.Errorf("release %d is not listed: %w", number, err)
		}
		got, disks := all[i].Readiness, r.onDisk(all[i].Artifact)
		if got.Copies.String() != want || len(got.Copies.Caches) != disks || (got.RollbackMS == 0) != (want == "gone") {
			return fmt.Errorf("release %d: %s, %d ms, on %d disks; want %s", number, got.Copies, got.RollbackMS, disks, want)
		}
		return nil
	})
}

func (r *roomy) wantCopyWarning(want bool) {
	r.t.Helper()
	r.eventually(2*time.Minute, func() error {
		if out := mustCLI(r.t, "status"); strings.Contains(out, "app hello has too few copies") != want {
			time.Sleep(500 * time.Millisecond)
			return fmt.Errorf("want a warning: %t\n%s", want, out)
		}
		return nil
	})
}
