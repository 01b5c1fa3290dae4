package upgrade

import (
	"context"
	"crypto/ed25519"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// These tests are not parallel: a launcher waits for any child of the process.

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func newKey(t *testing.T) (ed25519.PrivateKey, []ed25519.PublicKey) {
	privatePEM, publicPEM, err := NewKey()
	private, privateErr := ParsePrivateKey(privatePEM)
	public, publicErr := ParsePublicKeys(publicPEM)
	check(t, err, privateErr, publicErr)
	return private, public
}

func TestStageRefuses(t *testing.T) {
	key, trusted := newKey(t)
	_, others := newKey(t)
	dir, installer := t.TempDir(), In(t.TempDir())
	_, err := installer.Stage(t.Context(), dir, trusted)
	testenv.WantError(t, err, nil, "no binary for linux-"+runtime.GOARCH)
	_, err = Bundle(dir, testenv.WriteFile(t, "script", "#!/bin/sh\n"), key)
	testenv.WantError(t, err, nil, "not a Linux executable")

	platform, err := Bundle(dir, "/bin/true", key)
	check(t, err)
	_, err = installer.Stage(t.Context(), dir, others)
	testenv.WantError(t, err, nil, "not signed")
	_, err = installer.Stage(t.Context(), dir, append(others, trusted...))
	check(t, err, os.WriteFile(filepath.Join(dir, platform, binaryName), []byte("#!/bin/sh\n"), 0o755))
	_, err = installer.Stage(t.Context(), dir, trusted)
	testenv.WantError(t, err, nil, "not signed")
}

// onTrial activates a shell script.
func onTrial(t *testing.T, script string, timeout time.Duration) Launcher {
	l := Launcher{Installer: In(t.TempDir()), Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	binary := starling.DigestOf([]byte(script))
	check(t, os.MkdirAll(filepath.Dir(l.path(binary)), 0o700), os.WriteFile(l.path(binary), []byte("#!/bin/sh\ncd "+l.Dir+"\n"+script), 0o755), l.Activate("a", binary, timeout))
	return l
}

func TestLauncherGoesBack(t *testing.T) {
	for reason, prepare := range map[string]func() Launcher{
		"exited with code 139": func() Launcher { return onTrial(t, "kill -SEGV $$", time.Minute) },
		"exited with code 0":   func() Launcher { return onTrial(t, "true", time.Minute) },
		"not healthy within":   func() Launcher { return onTrial(t, "trap '' TERM; exec sleep 1000", 50*time.Millisecond) },
		"went down 3 times": func() Launcher {
			l := onTrial(t, "exec sleep 1000", time.Minute)
			check(t, l.change(func(s *State) { s.Trial.Starts = maxTrialStarts }))
			return l
		},
	} {
		l := prepare()
		_, launched, err := l.Run(t.Context())
		s, stateErr := l.State()
		if check(t, err, stateErr); launched || s.Trial != nil || !strings.Contains(s.Failed.Reason, reason) {
			t.Errorf("launched: %t, state %+v, want %q", launched, s.Failed, reason)
		}
	}
}

func TestLauncherKeepsAConfirmedBinaryUntilAnotherIsInstalled(t *testing.T) {
	l := onTrial(t, "touch started; while [ ! -e confirmed ]; do sleep 0.01; done; exit 5", time.Minute)
	whenStarted := func(do func()) {
		for _, err := os.Stat(l.Dir + "/started"); err != nil; _, err = os.Stat(l.Dir + "/started") {
			time.Sleep(5 * time.Millisecond)
		}
		do()
	}
	ctx, stop := context.WithCancel(t.Context())
	go whenStarted(stop)
	_, _, err := l.Run(ctx)
	if s, stateErr := l.State(); errors.Join(err, stateErr) != nil || s.Trial == nil || s.Trial.Starts != 0 {
		t.Fatalf("a stop during the trial counts against it: %+v, %v", s, err)
	}

	check(t, os.Remove(l.Dir+"/started"))
	go whenStarted(func() {
		if err := errors.Join(l.Confirm(), os.WriteFile(l.Dir+"/confirmed", nil, 0o600)); err != nil {
			t.Error(err)
		}
	})
	for range 2 {
		if code, launched, err := l.Run(t.Context()); code != 5 || !launched || err != nil {
			t.Fatalf("exit code %d, launched: %t, %v", code, launched, err)
		}
	}
	check(t, l.change(func(s *State) { s.Installed = starling.DigestOf(nil) }))
	if _, launched, err := l.Run(t.Context()); launched || err != nil {
		t.Errorf("after a package upgrade: launched: %t, %v", launched, err)
	}
}
