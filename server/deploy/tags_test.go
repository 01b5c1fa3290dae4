package deploy

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestCompareTags(t *testing.T) {
	type host = func(context.Context) (buildinputs.Tags, error)
	answers := func(all, versions string) host {
		return func(context.Context) (buildinputs.Tags, error) {
			return buildinputs.Tags{All: all, Versions: versions}, nil
		}
	}
	refuses := func(context.Context) (buildinputs.Tags, error) {
		return buildinputs.Tags{}, errors.New("access denied")
	}
	hangs := func(ctx context.Context) (buildinputs.Tags, error) {
		<-ctx.Done()
		return buildinputs.Tags{}, ctx.Err()
	}
	type outcome struct{ changed, warned bool }
	reuse, warn, build := outcome{}, outcome{warned: true}, outcome{changed: true}
	for name, c := range map[string]struct {
		read         string
		host         host
		with4, with5 outcome
	}{
		"same tags":     {"a", answers("a", "v"), reuse, reuse},
		"new marker":    {"a", answers("b", "v"), warn, build},
		"new version":   {"a", answers("b", "w"), build, build},
		"refusing host": {"a", refuses, warn, warn},
		"slow host":     {"a", hangs, warn, build},
		"unread":        {buildinputs.Unread, hangs, reuse, reuse},
		"unknown":       {"", hangs, reuse, reuse},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &Service{cfg: Config{CurrentTags: func(ctx context.Context, _ *starling.App, _ string) (buildinputs.Tags, error) { return c.host(ctx) }}}
			for defaults, want := range map[starling.Defaults]outcome{starling.Defaults4: c.with4, starling.Defaults5: c.with5} {
				ctx, cancel := context.WithTimeout(t.Context(), tagCheckTimeout)
				app := &starling.App{Deploy: starling.DeploySpec{Defaults: defaults}}
				changed, warnings := s.compareTags(ctx, app, "1234", buildinputs.Tags{All: c.read, Versions: "v"})
				cancel()
				if got := (outcome{changed, len(warnings) > 0}); got != want {
					t.Errorf("%s, defaults %d: %+v, want %+v", name, defaults, got, want)
				}
			}
		})
	}
}
