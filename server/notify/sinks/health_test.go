package sinks_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/notify"
)

func TestDefaultSinkGetsRevertedAndUnhealthyReleases(t *testing.T) {
	s := servertest.NewServing(t, func(c *server.Config) { c.NotifyLocal, c.SealKeys = true, servertest.SealedWith("k") },
		func(s *starling.Strategy) { s.Traffic.Watch = starling.Duration(time.Minute) })
	t.Cleanup(s.Server.Replica.Poster.Close)
	s.Release("v1", "v2")
	s.For(time.Minute)
	s.Release("v3")
	r := newReceiver(t)
	r.secret = s.Sink(starling.NewSink{Name: "ops", Kind: starling.SinkWebhook, URL: r.URL}).Secret
	texts := map[string]string{}
	r.ill = func(_ int, m *notify.Message) int { texts[m.Type] = m.Text; return http.StatusOK }
	s.Break("v3", servertest.Fault{Crashed: true})
	s.Break("v2", servertest.Fault{ErrorRate: 1})
	s.For(time.Minute)

	end := tell(s.Bench)
	testenv.Until(t, time.Minute, "four messages", func() bool { return r.taken() == 4 })
	end()
	servertest.Contains(t, texts["deployment.reverted"], "web became unhealthy", s.Deployment("v3").RevertedBy+" to release 2", "crashed")
	servertest.Contains(t, texts["deployment.succeeded"], "web (automatic rollback) succeeded", "crashed")
	servertest.Contains(t, texts["deployment.unhealthy"], "became unhealthy", "requests failed", "the cause is probably elsewhere")
}
