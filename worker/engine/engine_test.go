package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/builds/dockerfile"
	"github.com/starlingdeploy/starling/worker/userns"
)

func TestFindNamesTheEngineOrWhatIsMissing(t *testing.T) {
	if _, err := userns.Find(); err != nil {
		t.Skip(err)
	}
	for _, c := range []struct {
		name                 Name
		programs, says, want string
	}{
		{BuildKit, "buildctl runc", "", "BuildKit is missing"},
		{BuildKit, "buildkitd runc", "", "BuildKit is incomplete"},
		{BuildKit, "buildkitd buildctl buildkit-runc runc", "buildkitd github.com/moby/buildkit v0.26.3 c7\n", "BuildKit 0.26 buildkit-runc [.dockerignore"},
		{BuildKit, "buildkitd buildctl runc", "buildkitd github.com/moby/buildkit v0.0.0+unknown\n", "BuildKit runc"},
		{BuildKit, "buildkitd buildctl runc", "failed", "BuildKit cannot run in the sandbox: exit 1: failed"},
		{BuildKit, "buildkitd buildctl runc", "buildkitd github.com/moby/buildkit v0.25.2 c7\n", "BuildKit 0.25 is too old: install 0.26 or later"},
		{BuildKit, "buildkitd buildctl runc", "buildkitd github.com/moby/buildkit 0.12.5+ds1\nfailed", "BuildKit 0.12 is too old"},
		{Buildah, "runc", "", "buildah is missing"},
		{Buildah, "buildah runc crun", "buildah version 1.28.2", "buildah 1.28 crun [.containerignore"},
		{Buildah, "buildah runc", "buildah version 1.27.0", "buildah reports"},
		{Buildah, "buildah runc", "no number", "buildah reports"},
	} {
		t.Run("", func(t *testing.T) {
			r := newRecorder(t)
			for program := range strings.FieldsSeq(c.programs) {
				check(t, os.WriteFile(r.root+"/bin/"+program, nil, 0o700))
			}
			host := r.engine.host
			host.Run = func(_ context.Context, command Command) error {
				_, err := io.WriteString(command.Output, c.says)
				return errors.Join(err, map[bool]error{true: errors.New("exit 1")}[strings.HasSuffix(c.says, "failed")])
			}
			e, err := Find(t.Context(), c.name, host, r.scratch)
			got := fmt.Sprint(err)
			if err == nil {
				got = fmt.Sprint(e, " ", filepath.Base(e.runtime), " ", e.IgnoreFiles())
			}
			if !strings.HasPrefix(got, c.want) || (Installed(c.name) == "") != (c.says == "") {
				t.Errorf("got %s, want %s; installed as %q", got, c.want, Installed(c.name))
			}
		})
	}
}

func TestClosingKeepsAStoreWithinItsLimits(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to measure the store without subordinate IDs")
	}
	const large = 1 << 20
	for name, c := range map[string]struct {
		builds           int
		interrupted      bool
		maxBytes         int64
		pruning          error
		sandboxes, ended string
	}{
		"within the limits": {7, false, 2 * large, nil, "", "7 builds <nil>"},
		"interrupted":       {0, true, 2 * large, nil, "leftovers", "0 builds <nil>"},
		"eighth build":      {8, false, 2 * large, nil, "168h", "0 builds <nil>"},
		"too large":         {1, false, large, nil, "0h", "1 builds <nil>"},
		"still too large":   {1, false, -1, nil, "0h", "raise build.disk_mb"},
		"cannot clean up":   {0, true, 2 * large, io.EOF, "leftovers", "discarded: EOF"},
		"cannot expire":     {8, false, 2 * large, io.EOF, "168h", "discarded: EOF"},
		"cannot shrink":     {1, false, large, io.EOF, "0h", "discarded: EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			path := os.Getenv("PATH")
			r := newRecorder(t)
			t.Setenv("PATH", r.root+"/bin:"+path)
			layer := r.images() + "/layer"
			check(t, os.WriteFile(layer, slices.Repeat([]byte{1}, large+8192), 0o600))
			r.engine.Name, r.state.Builds, r.interrupted = BuildKit, c.builds, c.interrupted
			r.result = func(Command) error { return errors.Join(c.pruning, os.Remove(layer)) }
			derived := t.TempDir()
			err := r.Close(t.Context(), c.maxBytes, derived)
			if _, gone := os.Stat(derived); (gone != nil) != (c.sandboxes == "0h") {
				t.Errorf("the derived files go only if the store is too large: %v", gone)
			}
			var sandboxes []string
			for _, box := range r.recorded {
				var since int64
				if len(box.args) == 0 {
					sandboxes = append(sandboxes, "leftovers")
				} else if _, err := fmt.Sscanf(box.args[0], "{{range .}}{{if .LastUsedAt}}{{if lt .LastUsedAt.UnixNano %d", &since); err == nil {
					sandboxes = append(sandboxes, fmt.Sprint(r.opened.Sub(time.Unix(0, since)).Hours(), "h"))
				}
			}
			_, saved := os.Stat(r.stateFile())
			if ended := fmt.Sprint(r.state.Builds, " builds ", err); strings.Join(sandboxes, " ") != c.sandboxes || !strings.Contains(ended, c.ended) || (saved == nil) != (err == nil) {
				t.Errorf("ran %q, and ended with %s; saved: %v", sandboxes, ended, saved)
			}
		})
	}
}

func TestOnlyBuildahGetsAChangedContextAndFile(t *testing.T) {
	r := newRecorder(t)
	r.engine.Version = oldest
	files, err := os.OpenRoot(t.TempDir())
	check(t, err)
	check(t, files.WriteFile("key", nil, 0o600))
	for _, c := range []struct {
		name                Name
		ignore, steps, want string
	}{
		{BuildKit, "key", "ARG A\nRUN --device=a true", "<nil>; 3 lines, key: true"},
		{Buildah, "", "RUN --network=none a", "line 2: RUN --network needs"},
		{Buildah, "", "RUN --device=a true", "line 2: buildah may treat --device"},
		{Buildah, "[", "RUN true", "apply the ignore file"},
		{Buildah, "key", "ARG A\nRUN true", "<nil>; 4 lines, key: false"},
	} {
		req := r.request("FROM base\n" + c.steps)
		r.engine.Name, req.Ignore = c.name, []byte(c.ignore)
		err := r.Prepare(&req, files, func(dockerfile.Base) (string, error) { return "pinned", nil })
		_, key := files.Stat("key")
		if got := fmt.Sprintf("%v; %d lines, key: %t", err, strings.Count(string(req.Pinned), "\n")+1, key == nil); !strings.HasPrefix(got, c.want) {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
	check(t, files.Close())
}

func TestAFailureHasItsLine(t *testing.T) {
	const file = "FROM scratch\nADD http://a /a\nADD http://b /b\nRUN --mount=target=/a true\nRUN --mount=from=a,target=/a false"
	for _, c := range []struct {
		name      Name
		log, want string
	}{
		{BuildKit, " > [2/4] ADD http://b /b:\n------\nerror: failed to solve: 404", "3 404"},
		{Buildah, "STEP 1: FROM scratch\n", "1 STEP 1: FROM scratch\n"},
		{Buildah, "STEP 4: RUN true\n", "4 STEP 4: RUN true\n\nIf a file is missing: as with Docker, a mount lacks what .dockerignore lists."},
		{Buildah, "STEP 5: RUN false\n", "5 STEP 5: RUN false\n"},
	} {
		r := newRecorder(t)
		r.engine.Name = c.name
		r.result = func(command Command) error { _, err := io.WriteString(command.Output, c.log); return err }
		check(t, r.Build(t.Context(), r.request(file)))
		if line, output := r.Failure(c.log); fmt.Sprint(line, " ", output) != c.want {
			t.Errorf("got %d %q, want %q", line, output, c.want)
		}
	}
}
