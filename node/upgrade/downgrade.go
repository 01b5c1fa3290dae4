package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/renameio/v2"
	"golang.org/x/mod/semver"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// choiceFile is apart from the state, because a launcher of an earlier release drops the fields that it does not know.
const choiceFile = "chosen.json"

// choice says when an operator chose the version that a machine runs.
type choice struct {
	Version  string    `json:"version"`
	Launched bool      `json:"launched,omitempty"` // by a self-upgrade; otherwise by installing it
	At       time.Time `json:"at"`
}

// Keeps reports whether a machine keeps its binary instead of a goal's. It does if the goal's binary is older, unless
// an operator asked for that after choosing the running one.
func (i Installer) Keeps(staged Staged, g *starling.Goal, now time.Time) (bool, error) {
	if !older(staged.Version, i.Program.Version) {
		return false, nil
	}
	chosen, err := i.Chosen(now)
	if i.Program.Launched && isRollback(g) {
		return !g.Deadline.After(chosen), err
	}
	return !submitted(g).After(chosen), err
}

// Chosen returns when the running version was chosen. For an installed binary that is the time of the first call.
// For a launched one it is when its upgrade was submitted, or zero if that is unknown.
func (i Installer) Chosen(now time.Time) (time.Time, error) {
	text, err := os.ReadFile(filepath.Join(i.Dir, choiceFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return now, fmt.Errorf("read when the binary was chosen: %w", err)
	}
	var c choice
	switch {
	case json.Unmarshal(text, &c) == nil && c.Version == i.Program.Version && c.Launched == i.Program.Launched:
		return c.At, nil
	case i.Program.Launched:
		return time.Time{}, nil
	}
	return now, i.saveChoice(now)
}

// NoteUpgrade records that a goal asks for the running binary.
func (i Installer) NoteUpgrade(g *starling.Goal) error {
	if !i.Program.Launched || isRollback(g) {
		return nil
	}
	chosen, err := i.Chosen(time.Time{})
	if err != nil || !submitted(g).After(chosen) {
		return err
	}
	return i.saveChoice(submitted(g))
}

func (i Installer) saveChoice(at time.Time) error {
	text, err := json.Marshal(choice{i.Program.Version, i.Program.Launched, at.UTC()})
	if err == nil {
		err = errors.Join(os.MkdirAll(i.Dir, 0o700), renameio.WriteFile(filepath.Join(i.Dir, choiceFile), text, 0o600))
	}
	if err != nil {
		return fmt.Errorf("record when the binary was chosen: %w", err)
	}
	return nil
}

// submitted returns when a goal's deployment was submitted. It is zero for a revert, which nobody has asked for.
func submitted(g *starling.Goal) time.Time {
	if g.Deadline.IsZero() {
		return time.Time{}
	}
	return g.Deadline.Add(-g.Deploy.Deadline.D())
}

// isRollback reports whether submitted may be inexact: a rollback has the app's deadline, but its release's settings.
func isRollback(g *starling.Goal) bool { return g.EffectiveKind().GoesBack() }

// older reports whether a version is known to precede another.
func older(version, other string) bool {
	version, other = "v"+strings.TrimPrefix(version, "v"), "v"+strings.TrimPrefix(other, "v")
	return semver.IsValid(version) && semver.Compare(version, other) < 0
}
