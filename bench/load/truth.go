package load

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/bench/load/testapp"
	"github.com/starlingdeploy/starling/bench/rig"
)

// observe reads which version each machine of an app runs. A program must run exactly once, in the version of the current files.
func observe(w *rig.Cluster, a *appPlan) (running map[string]version, err error) {
	var programs map[string][]version
	if a.program {
		if programs, err = runningPrograms(); err != nil {
			return nil, err
		}
	}
	running = map[string]version{}
	for _, m := range a.machines {
		dir := w.Named(m.name).AppDir(a.name)
		text, err := os.ReadFile(filepath.Join(dir, "current", versionFile))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if v, err := strconv.Atoi(string(text)); err == nil && (!a.program || slices.Equal(programs[dir], []version{version(v)})) {
			running[m.name] = version(v)
		}
	}
	return running, nil
}

// runningPrograms returns the versions of the test's programs, by app directory.
// A process that cannot be read has ended, or belongs to another user.
func runningPrograms() (map[string][]version, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	programs := map[string][]version{}
	for _, e := range entries {
		command, err := os.ReadFile(filepath.Join("/proc", e.Name(), "cmdline"))
		if err != nil {
			continue
		}
		v := versionOfCommand(string(command))
		if v == noVersion {
			continue
		}
		environ, err := os.ReadFile(filepath.Join("/proc", e.Name(), "environ"))
		if err != nil {
			continue
		}
		for variable := range strings.SplitSeq(string(environ), "\x00") {
			if dir, ok := strings.CutPrefix(variable, "STARLING_APP_DIR="); ok {
				programs[dir] = append(programs[dir], v)
			}
		}
	}
	return programs, nil
}

// versionOfCommand reads the command line of a test program, and returns noVersion for any other.
func versionOfCommand(command string) version {
	var release testapp.Release
	if args := strings.Split(command, "\x00"); len(args) > 2 && args[1] == testapp.Command && json.Unmarshal([]byte(args[2]), &release) == nil {
		return version(release.Version)
	}
	var sleepS version
	if _, err := fmt.Sscanf(command, "sleep\x00%d", &sleepS); err != nil {
		return noVersion
	}
	return max(noVersion, sleepS-sleepBaseS)
}

func (l *local) mismatches(r *record) []string {
	running, err := observe(l.world, r.app)
	if err != nil {
		return []string{err.Error()}
	}
	return r.compare(running, l.recordedFaults(), l.clock.now())
}

func (l *local) endState(_ context.Context, apps []*app) (state endState, err error) {
	wrong := map[node]bool{}
	for _, a := range apps {
		running, err := observe(l.world, a.appPlan)
		if err != nil {
			return state, err
		}
		for _, m := range a.wrongMachines(a.machines, running) {
			wrong[m] = true
			state.Wrong = append(state.Wrong, fmt.Sprintf("%s runs version %d of %s instead of %v, from deployment %s",
				m.name, running[m.name], a.name, a.possible, a.releases[len(a.releases)-1].deployment.ID))
		}
	}
	state.MachinesWrong = len(wrong)
	return state, nil
}
