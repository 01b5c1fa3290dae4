package worker

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestDeploymentDoesNotWaitForABuildOfItsApp(t *testing.T) {
	repo := newRepo(t)
	sha := repo.commit("f", "x")
	build := jobFor(repo.dir, sha, `touch "$XDG_CACHE_HOME/busy"; sleep 1000`)
	hotfix := jobFor(repo.dir, sha, `test ! -e "$XDG_CACHE_HOME/busy" && mkdir out && echo x >out/x`)
	build.BuildOnly, hotfix.Deployment = true, "d-2"
	r := newRig(t, SandboxAuto, build, hotfix)
	r.open(t)
	stop := r.start(t)
	testenv.Eventually(t, time.Minute, func() error {
		if found, err := filepath.Glob(filepath.Join(r.cfg.DataDir, "cache/*/busy")); len(found) == 0 {
			return errors.Join(errors.New("the build has not started"), err)
		}
		return nil
	})
	r.worker.SetSlots(2)
	r.wait(t)
	stop()
	r.mustComplete(t)
}
