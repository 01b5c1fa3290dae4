package agent

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// trap is a log in which a bug sits: it panics where a record or an attribute of one app has a text.
type trap struct {
	slog.Handler
	app, text string
	here      bool
	armed     *atomic.Bool
}

func (h trap) spring(text string) {
	if h.here && strings.Contains(text, h.text) && h.armed.Swap(false) {
		panic("trapped: " + h.text)
	}
}

// Handle implements slog.Handler.
func (h trap) Handle(ctx context.Context, r slog.Record) error {
	h.spring(r.Message)
	return h.Handler.Handle(ctx, r)
}

// Enabled implements slog.Handler.
func (trap) Enabled(context.Context, slog.Level) bool { return true }

// WithAttrs implements slog.Handler.
func (h trap) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		h.here = h.here || a.Key == "app" && a.Value.String() == h.app
		h.spring(a.Key)
	}
	return h
}

// A bug that is met in what is done for one app fails that app's goal, and says what it is. The others go on, the
// same release runs on, and the app's next release is tried as if nothing had been.
func TestFaultFailsOneAppAlone(t *testing.T) {
	testenv.Integration(t)
	store := blobcache.NewMemStore(1 << 30)
	parcels := []parcel{
		packParcel(t, store, map[string][]byte{"own": noise(1, 1<<20)}),
		packParcel(t, store, map[string][]byte{"own": noise(2, 8<<20)}), // several chunks
		packParcel(t, store, map[string][]byte{"own": noise(3, 1<<20)}),
	}
	bad := parcels[1].digest
	var armed atomic.Bool
	trapped := func(text string) func(*Config) {
		return func(c *Config) {
			c.Logger = slog.New(trap{Handler: slog.DiscardHandler, app: "a", text: text, armed: &armed})
		}
	}
	for name, edit := range map[string]func(*Config){
		"a goal that cannot be taken in": trapped("new goal"),
		"a goal that cannot be reached":  trapped("artifact complete"),
		"an activation":                  trapped("generation"),
		"a manifest": func(c *Config) {
			verify := c.Verify
			c.Verify = func(envelope []byte, want starling.Digest) (*starling.Manifest, []byte, error) {
				if want == bad {
					panic("trapped: manifest")
				}
				return verify(envelope, want)
			}
		},
		"the swarm's brain": func(c *Config) {
			c.Trace = func(r swarm.Record) {
				if _, ok := r.Event.(swarm.Got); ok && aboutOf(r.Event) == bad {
					panic("trapped: brain")
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				armed.Store(false)
				d := newSharingDay(t, store, parcels, edit)
				defer func() {
					if err := d.close(); err != nil {
						t.Error(err)
					}
				}()
				set := func(seq uint64, app, artifact int) {
					g := goal(seq, parcels[artifact].digest, named(sharingApps[app]))
					d.goals[app] = g
					d.leader.setGoal(g)
				}
				set(1, 0, 0)
				set(1, 1, 0)
				time.Sleep(time.Minute)
				if err := d.judge(); err != nil {
					t.Fatal(err)
				}
				armed.Store(true)
				set(2, 0, 1)
				time.Sleep(time.Minute)
				got := d.leader.report("m1", "a")
				if got.Generation.Sequence != 2 || got.State != starling.MachineFailed || !strings.Contains(got.Reason, "trapped") || !strings.Contains(got.Reason, "_test.go:") {
					t.Errorf("the last report is %+v", got)
				}
				if got.Running != parcels[0].digest {
					t.Errorf("%s runs", got.Running.Short())
				}
				if faults := d.log.take(); len(faults) > 0 && !strings.Contains(faults[0], "fault_test.go") {
					t.Errorf("%s", faults)
				}
				set(2, 1, 2) // the other app's turn
				set(3, 0, 2)
				time.Sleep(time.Minute)
				if err := d.judge(); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// An app whose record cannot be read is left alone, and says so to whoever deploys it; the others run.
func TestUnreadableAppStopsNoOther(t *testing.T) {
	testenv.Integration(t)
	store := blobcache.NewMemStore(1 << 30)
	parcels := []parcel{packParcel(t, store, map[string][]byte{"own": noise(1, 1<<20)})}
	bubble.Test(t, func(t *testing.T) {
		d := newSharingDay(t, store, parcels, nil)
		for i, app := range sharingApps[:2] {
			d.goals[i] = goal(1, parcels[0].digest, named(app))
			d.leader.setGoal(d.goals[i])
		}
		time.Sleep(time.Minute)
		err := d.stop()
		record := filepath.Join(d.dir, appsDir, "a", recordName)
		err = errors.Join(err, os.WriteFile(record, []byte(`{"version": 1000}`), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		d.start()
		d.goals[1] = goal(2, parcels[0].digest, named("b"))
		d.leader.setGoal(d.goals[1])
		d.leader.setGoal(goal(2, parcels[0].digest, named("a")))
		d.goals[0].App = "" // not to be judged as others
		time.Sleep(time.Minute)
		d.log.take()
		if err := errors.Join(d.judge(), d.close()); err != nil {
			t.Error(err)
		}
		if got := d.leader.report("m1", "a"); got.State != starling.MachineFailed || !strings.Contains(got.Reason, "version 1000") {
			t.Errorf("the last report is %+v", got)
		}
		if got := testapp.ReadFileOr(record, ""); !strings.Contains(got, "1000") {
			t.Errorf("the record was overwritten: %s", got)
		}
	})
}
