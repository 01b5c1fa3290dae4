package node

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/node/upgrade"
)

// emptyStatus is a server that answers every request with an empty object.
type emptyStatus struct{}

func (emptyStatus) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("{}"))}, nil
}

func TestANewBinaryIsKeptAfterFiveHealthySeconds(t *testing.T) {
	defer func(was func() bool) { upgrade.Launched = was }(upgrade.Launched)
	upgrade.Launched = func() bool { return true }
	bubble.Test(t, func(t *testing.T) {
		began := time.Now()
		p := &Process{cfg: &settings{dataDir: t.TempDir()}, log: slog.New(slog.DiscardHandler),
			Servers:  &rpc.Client{HTTP: &http.Client{Transport: emptyStatus{}}},
			caughtUp: func() bool { return time.Since(began) > 10*time.Second }}
		in := upgrade.In(p.cfg.dataDir)
		if err := errors.Join(os.Mkdir(in.Dir, 0o700), os.WriteFile(filepath.Join(in.Dir, "state.json"), []byte(`{"trial":{}}`), 0o600)); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := p.confirmTrial(ctx)
		s, stateErr := in.State()
		if took := time.Since(began); errors.Join(err, stateErr) != nil || s.Trial != nil || took.Truncate(time.Second) != 15*time.Second {
			t.Errorf("healthy from 10s; after %s: %+v, %v, %v", took, s, err, stateErr)
		}
	})
}
