package engine

import (
	"errors"
	"fmt"
	"os"
	"testing"
)

func TestAStoreSurvivesACrashOfTheWorkerButNotOfTheHost(t *testing.T) {
	for name, c := range map[string]struct {
		end             func(r *recorder) error
		kept, cleanedUp bool
	}{
		"closed":       {func(r *recorder) error { return r.save() }, true, false},
		"worker crash": {func(*recorder) error { return nil }, true, true},
		"host crash":   {func(r *recorder) error { return os.Rename(r.openFile(), r.dir+"/open-earlier.json") }, false, false},
		"other engine": {func(r *recorder) error { r.engine.Version[1]++; return r.save() }, false, false},
		"broken": {func(r *recorder) error {
			r.result = func(Command) error { return errors.New("broken") }
			return nil
		}, false, true},
		"closed by 0.6.0": {func(r *recorder) error {
			text := fmt.Sprintf(`{"engine":"0.0 {{4242 1} {4242 1}} %d","bases":{},"recent":{},"builds":3}`, os.Geteuid())
			return errors.Join(os.Remove(r.openFile()), os.WriteFile(r.stateFile(), []byte(text), 0o600))
		}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecorder(t)
			check(t, os.WriteFile(r.images()+"/layer", nil, 0o600), c.end(r))
			s, err := r.engine.Open(t.Context(), r.dir, r.scratch)
			check(t, err)
			if _, err := os.Stat(r.images() + "/layer"); (err == nil) != c.kept || (len(r.recorded) == 1) != c.cleanedUp || s.interrupted {
				t.Errorf("the layer: %v; %d sandboxes", err, len(r.recorded))
			}
			if _, err := os.Stat(s.stateFile()); err == nil {
				t.Error("an open store counts as closed")
			}
		})
	}
}
