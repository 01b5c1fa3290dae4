package rig

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/starlingdeploy/starling/bench/trial"
)

func TestReleasesDifferByTheirChange(t *testing.T) {
	c := Content{Size: 100_000, Files: 10, Change: trial.Portion{Share: 0.25}}
	for name, write := range map[string]func(dir string) error{
		"written": func(dir string) error {
			root, err := os.OpenRoot(dir)
			if err != nil {
				return err
			}
			defer root.Close()
			return c.Write(t.Context(), root)
		},
		"built": func(dir string) error {
			return exec.CommandContext(t.Context(), "sh", "-ec", c.Script(dir, "app")).Run()
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			var releases [2][]byte
			for i := range releases {
				if err := write(dir); err != nil {
					t.Fatal(err)
				}
				files, _ := filepath.Glob(dir + "/*")
				for _, file := range files {
					data, err := os.ReadFile(file)
					if err != nil {
						t.Fatal(err)
					}
					releases[i] = append(releases[i], data...)
				}
				if len(files) != 10 || len(releases[i]) != 100_000 {
					t.Fatalf("%d files with %d bytes", len(files), len(releases[i]))
				}
			}
			a, b := releases[0], releases[1]
			if !bytes.Equal(a[25_000:], b[25_000:]) || bytes.Equal(a[:100], b[:100]) || bytes.Equal(a[24_900:25_000], b[24_900:25_000]) {
				t.Error("the releases do not differ in exactly their first quarter")
			}
		})
	}
}
