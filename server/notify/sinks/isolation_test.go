package sinks_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/notify"
)

func TestOneAppDoesNotBlockASink(t *testing.T) {
	for status, kind := range map[int]starling.WarningKind{403: starling.WarningNotification, 500: starling.WarningSink, 0: starling.WarningSink} {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			b, r := servertest.NotifyBench(t), newReceiver(t)
			b.App("shop", nil)
			r.ill = func(_ int, m *notify.Message) int {
				if m.Data.App == "web" {
					return status
				}
				return 200
			}
			warned := func() bool {
				return slices.ContainsFunc(b.Server.Status.Warnings(), func(w starling.Warning) bool { return w.Kind == kind })
			}
			end := tell(b)
			defer func() { end() }()
			r.secret = b.Sink(starling.NewSink{Name: "ops", Kind: starling.SinkWebhook, URL: r.URL}).Secret
			episode(b, "d1")
			b.Submit("d2", "shop", starling.Digest{})
			testenv.Until(t, 20*time.Second, "shop's message", func() bool { k, _ := b.FSM.View().Sink("ops"); return k.Progress.Delivered == 1 })
			testenv.Until(t, time.Minute, "the warning", warned)
			if st := b.Server.Sinks.Sinks()[0]; st.Pending != 2 || b.Server.Sinks.FailingApps()["ops"] != 1 {
				t.Errorf("%+v", st)
			}

			end() // the next leader must still deliver what was overtaken
			end = tell(b)
			testenv.Until(t, time.Minute, "the next leader's warning", warned)
			r.mu.Lock()
			status = 200
			r.mu.Unlock()
			testenv.Until(t, time.Minute, "web's messages", func() bool { return r.taken() == 3 && !warned() })
			if n := b.Server.Sinks.Sinks()[0].Progress.Delivered; n > 3 {
				t.Errorf("%d deliveries: the next leader has repeated one", n)
			}
			if want := []string{"deployment.submitted d2", "deployment.submitted d1", "deployment.cancelled d1"}; !slices.Equal(r.order, want) {
				t.Errorf("order: %q", r.order)
			}
		})
	}
}
