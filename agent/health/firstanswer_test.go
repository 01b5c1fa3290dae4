package health

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestTheWaitForAFirstAnswerEnds(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer srv.Close()
	spec := starling.Health{TCP: srv.Listener.Addr().String(), Timeout: starling.Duration(20 * time.Millisecond), Deadline: starling.Duration(time.Hour)}
	for waited, passes := range map[time.Duration]bool{0: false, 30 * time.Minute: true} {
		c := Checker{Spec: spec, FirstAnswer: true, awaitedAt: time.Now().Add(-waited)}
		if err := c.checkFirstAnswer(t.Context()); (err == nil) != passes || c.FirstAnswer == passes {
			t.Errorf("after %s: %v", waited, err)
		}
	}
}
