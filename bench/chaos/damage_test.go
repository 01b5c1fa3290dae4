package chaos

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/starlingdeploy/starling/artifact"
)

func TestEveryHarmIsNoticed(t *testing.T) {
	for how := range harms {
		app := t.TempDir()
		release := filepath.Join(app, "releases", "1")
		files := filepath.Join(release, artifact.FilesDir)
		err := errors.Join(os.MkdirAll(files, 0o755), os.Symlink("releases/1/files", filepath.Join(app, "current")))
		for name, content := range damagedFiles(0) {
			err = errors.Join(err, os.WriteFile(filepath.Join(files, name), []byte(content), 0o644))
		}
		if err != nil {
			t.Fatal(err)
		}
		root, err := os.OpenRoot(files)
		if err != nil {
			t.Fatal(err)
		}
		m, err := artifact.Pack(t.Context(), root, func(artifact.Piece) error { return nil })
		if err = errors.Join(err, root.Close()); err != nil {
			t.Fatal(err)
		}
		payload, err := m.Encode()
		if err = errors.Join(err, os.WriteFile(filepath.Join(release, "manifest.json"), payload, 0o600)); err != nil {
			t.Fatal(err)
		}
		d := newDamage()
		if d.compare(app, release); d.Compared+d.Differing != 0 {
			t.Errorf("before it was %s: %v", how, d.words)
		}
		d.strike(t.Context(), release, how)
		if d.compare(app, release); d.Downloads[how] != 1 || d.verdict() == nil {
			t.Errorf("%s: %+v", how, d.Damaged)
		}
	}
}
