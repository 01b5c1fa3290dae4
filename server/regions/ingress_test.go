package regions_test

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestIngressOutlastsASilentRegion(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewFarWorld(t)
		expect := func(from, region string, answers bool) {
			t.Helper()
			if _, err := w.Server(from).AppIO.IngressAddresses(w.Ctx, region); (err == nil) != answers {
				t.Errorf("%s asks for %q: %v", from, region, err)
			}
		}
		time.Sleep(5 * time.Second)
		expect("eu", "", true)
		w.Isolated.Store("us")
		time.Sleep(5 * time.Second)
		expect("eu", "us", true) // from its last answer
		expect("us", "us", true)
		expect("us", "", false) // it never heard the others
		time.Sleep(30 * time.Second)
		expect("us", "", true)
		expect("us", "eu", false)
	})
}
