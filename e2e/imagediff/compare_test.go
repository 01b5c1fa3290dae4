//go:build linux

package imagediff

import (
	"archive/tar"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
)

var (
	binary = flag.String("imagediff.bin", "", "absolute path of the starling binary; without it the test is skipped")
	seeds  = flag.Int("imagediff.seeds", 8, "number of generated images")
)

const patience = 3 * time.Minute

// The places in which Starling runs an image.
const (
	release     = "release"
	check       = "check"
	run         = "run"
	machineHook = "machine-hook"
	workerHook  = "worker-hook"
)

func TestImagesRunAsUnderPodman(t *testing.T) {
	if *binary == "" {
		t.Skip("run it with `make test-imagediff`")
	}
	probe, c := buildProbe(t), &cluster{testenv.StartDev(t, *binary, 1)}
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := generate(seed, probe)
			want, err := underPodman(t, s)
			must(t, err)
			for _, way := range []string{"imported", "pushed"} {
				t.Run(way, func(t *testing.T) {
					got, err := c.probe(t, fmt.Sprint(way, "-", seed), s, way == "pushed")
					must(t, err)
					for _, place := range slices.Sorted(maps.Keys(want)) {
						compare(t, &s, place, got[place], want[place])
					}
				})
			}
		})
	}
	t.Run("hard link to a lower layer", func(t *testing.T) {
		t.Parallel()
		s := generate(0, probe)
		s.reference.Layers = append(s.reference.Layers, testimage.Layer(entry(tar.TypeLink, "second-name", 0o644, "src/main")))
		s.image = s.reference
		_, want := underPodman(t, s)
		_, got := c.probe(t, "link", s, false)
		for _, err := range []error{want, got} {
			if err == nil || !strings.Contains(err.Error(), "no such file or directory") {
				t.Errorf("both must refuse the link; got %v", err)
			}
		}
	})
}

func compare(t *testing.T, s *sample, place string, got, want view) {
	all := maps.Clone(want)
	maps.Copy(all, got)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if d := (difference{place, key, got[key], want[key], s}); d.got != d.want && !d.isAccepted() {
			t.Errorf("%s: %s: got %q, want %q", place, key, d.got, d.want)
		}
	}
	t.Logf("%s: compared %d values", place, len(all))
}

// view is the probe's report.
type view map[string]string

func parseView(text string) view {
	v := view{}
	for line := range strings.Lines(text) {
		if key, value, ok := strings.Cut(line, "\t"); ok && strings.HasPrefix(key, "@") {
			v[key[1:]] = strings.Join(strings.Fields(value), " ")
		}
	}
	return v
}

// readView waits until a report is complete.
func readView(t *testing.T, name string) (v view) {
	testenv.Eventually(t, patience, func() error {
		text, err := os.ReadFile(name)
		if v = parseView(string(text)); v["end"] == "" {
			return errors.Join(err, fmt.Errorf("%s is incomplete", name))
		}
		return nil
	})
	return v
}

func buildProbe(t *testing.T) []byte {
	name := filepath.Join(t.TempDir(), "probe")
	_, err := output(t, nil, "cc", "-static", "-o", name, "testdata/probe.c")
	must(t, err)
	probe, err := os.ReadFile(name)
	must(t, err)
	return probe
}

func output(t *testing.T, env []string, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.Stderr, cmd.WaitDelay = append(os.Environ(), env...), &stderr, patience
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &stderr)
	}
	return string(out), nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
