package agent

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/vault"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestLogFilesHoldNoSecrets(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", kept(t), func(c *Config) { c.Secrets = secretsTold })
	t.Cleanup(func() {
		if err := vault.RemoveAll(m.dir); err != nil {
			t.Error(err)
		}
	})
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), withSecrets(1), func(g *starling.Goal) {
		g.Deploy.Hooks = starling.Hooks{Pre: []string{"/bin/sh", "-c", "echo hook $URL"}, Timeout: starling.Duration(time.Minute)}
		g.Deploy.Run = []string{"/bin/sh", "-c", "echo app $DB_PASSWORD $(cat $STARLING_SECRETS_DIR/tls.key); exec sleep 300"}
	}))
	m.await(1, starling.MachineHealthy)
	testenv.Until(t, 30*time.Second, "masked output is on disk", func() bool {
		return strings.Contains(testapp.ReadFileOr(m.app(outputName), ""), "hook db://u:***@db\napp *** ***\n")
	})

	older := m.app(outputName + ".1")
	if err := os.WriteFile(older, []byte("was DB_PASSWORD-value-1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r.leader.setGoal(goal(2, starling.Digest{}))
	m.await(2, starling.MachineHealthy)
	if got := testapp.ReadFileOr(older, ""); got != "was *******************\n" {
		t.Errorf("file of an older agent after the stop: %q", got)
	}
}

// region of secrets: version n of NAME is "NAME-value-n".
func secretsTold(_ context.Context, app string, versions map[string]uint64) (map[string][]byte, error) {
	out := map[string][]byte{}
	for name, version := range versions {
		if version == 0 {
			return nil, fmt.Errorf("%s of %s is gone: %w", name, app, starling.ErrConflict)
		}
		out[name] = fmt.Appendf(nil, "%s-value-%d", name, version)
	}
	return out, nil
}

func withSecrets(version uint64) func(*starling.Goal) {
	return func(g *starling.Goal) {
		g.Deploy.Env = map[string]string{"URL": "db://u:$DB_PASSWORD@db"}
		g.Deploy.Secrets, g.Deploy.SecretFiles = []string{"DB_PASSWORD"}, []string{"tls.key"}
		g.Deploy.SecretVersions = map[string]uint64{"DB_PASSWORD": version, "tls.key": 1}
	}
}

func TestReleasesHaveTheirSecrets(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	var asked, away atomic.Int32
	m := r.machine("m1", func(c *Config) {
		c.Secrets = func(ctx context.Context, app string, versions map[string]uint64) (map[string][]byte, error) {
			if asked.Add(1); away.Load() > 0 {
				return nil, starling.ErrUnavailable
			}
			return secretsTold(ctx, app, versions)
		}
	})
	t.Cleanup(func() {
		if err := vault.RemoveAll(m.dir); err != nil {
			t.Error(err)
		}
	})
	v1 := r.push(versionFiles("v1", "ok"))
	r.leader.setGoal(goal(1, v1, running(t), withSecrets(1)))
	m.await(1, starling.MachineHealthy)
	env, err := m.get("/env")
	if err != nil || !strings.Contains(env, "URL=db://u:DB_PASSWORD-value-1@db") {
		t.Fatalf("%v, %s", err, env)
	}
	_, dir, _ := strings.Cut(env, starling.SecretsDirVariable+"=")
	dir, _, _ = strings.Cut(dir, "\n")
	if b, err := os.ReadFile(dir + "/tls.key"); err != nil || string(b) != "tls.key-value-1" {
		t.Errorf("%s, %v", b, err)
	}

	// A changed secret is a change of how the release runs.
	r.leader.setGoal(goal(2, v1, running(t), withSecrets(2)))
	m.await(2, starling.MachineHealthy)
	if env, err := m.get("/env"); err != nil || !strings.Contains(env, "DB_PASSWORD-value-2") {
		t.Errorf("%v, %s", err, env)
	}

	// One that is gone is refused by name before the release that runs is touched.
	before, err := m.get("/env")
	if err != nil {
		t.Fatal(err)
	}
	r.leader.setGoal(goal(3, v1, running(t), withSecrets(0)))
	if rep := m.await(3, starling.MachineFailed); !strings.Contains(rep.Reason, "DB_PASSWORD") {
		t.Errorf("%+v", rep)
	}
	if now, err := m.get("/env"); err != nil || now != before {
		t.Errorf("the release before was touched: %v", err)
	}

	// They outlive the agent, though no server can be asked.
	r.leader.setGoal(goal(4, v1, running(t), withSecrets(2)))
	m.await(4, starling.MachineHealthy)
	m.stop()
	away.Store(1)
	had := asked.Load()
	m.start()
	testenv.Until(t, 30*time.Second, "the release runs again", func() bool {
		env, err := m.get("/env")
		return err == nil && strings.Contains(env, "DB_PASSWORD-value-2")
	})
	if asked.Load() != had {
		t.Error("they were asked for again")
	}
	r.leader.setGoal(goal(5, starling.Digest{}, running(t)))
	m.await(5, starling.MachineHealthy)
	if _, err := os.Stat(vaultOf(dir + "/tls.key")); !os.IsNotExist(err) {
		t.Errorf("they are kept after the app: %v", err)
	}
}

func TestNewReleaseReplacesOneWhoseSecretsAreUnavailable(t *testing.T) {
	testenv.Slow(t) // it waits for restoreSecretsWait twice
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	var keyLost atomic.Bool
	m := r.machine("m1", func(c *Config) {
		c.Secrets = func(ctx context.Context, app string, versions map[string]uint64) (map[string][]byte, error) {
			if keyLost.Load() && versions["DB_PASSWORD"] == 1 {
				return nil, starling.ErrUnavailable
			}
			return secretsTold(ctx, app, versions)
		}
	})
	endApps := func() {
		if err := EndApps(m.dir, slog.New(slog.DiscardHandler)); err != nil {
			t.Error(err)
		}
	}
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), running(t), withSecrets(1)))
	m.await(1, starling.MachineHealthy)
	m.stop()
	endApps() // as a reboot does
	keyLost.Store(true)
	m.start()
	testenv.Until(t, 50*time.Second, "the cause is reported", func() bool {
		report := r.leader.report("m1", "hello")
		return report.Ailing && strings.Contains(report.Reason, "DB_PASSWORD")
	})
	r.leader.setGoal(goal(2, r.push(versionFiles("v2", "ok")), running(t), withSecrets(2)))
	testenv.Until(t, 50*time.Second, "the new release answers", func() bool {
		env, err := m.get("/env")
		return err == nil && strings.Contains(env, "DB_PASSWORD-value-2")
	})
	m.await(2, starling.MachineHealthy)
	m.stop()
	endApps()
}

func TestReleaseStartsAfterABootOnceItsSecretsAreNoLongerRefused(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	var outdatedServer atomic.Bool
	m := r.machine("m1", func(c *Config) {
		c.Secrets = func(ctx context.Context, app string, versions map[string]uint64) (map[string][]byte, error) {
			if outdatedServer.Load() {
				return nil, starling.ErrForbidden
			}
			return secretsTold(ctx, app, versions)
		}
	})
	forgetSecrets := func() {
		if err := vault.RemoveAll(m.dir); err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(forgetSecrets)
	bootAndBeRefused := func() {
		m.await(1, starling.MachineHealthy)
		m.stop()
		forgetSecrets()
		outdatedServer.Store(true)
		m.start()
		testenv.Until(t, 30*time.Second, "it reports the refusal", func() bool { return strings.Contains(m.report().Reason, "denies") })
	}
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), running(t), withSecrets(1)))
	bootAndBeRefused()
	outdatedServer.Store(false)
	testenv.Until(t, 30*time.Second, "the app is back", func() bool { return m.serves("v1") })

	bootAndBeRefused()
	next := goal(2, r.push(versionFiles("v2", "ok")), running(t), withSecrets(1))
	next.Stage = starling.StageFetch
	r.leader.setGoal(next)
	testenv.Until(t, 30*time.Second, "it is ailing under a later goal too", func() bool { now := m.report(); return now.Generation == next.Generation && now.Ailing })
	r.leader.drain("m1")
	testenv.Until(t, 30*time.Second, "the drain ends the retries", m.empty)
}
