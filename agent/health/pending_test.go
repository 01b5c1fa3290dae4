package health

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

func TestPendingReportsLastingErrorsAtABoundedRate(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var p Pending
		texts := make(chan string, 1000)
		go p.Report(t.Context(), func(text string) { texts <- text })
		expect := func(want string) {
			t.Helper()
			time.Sleep(5 * time.Second)
			if len(texts) != 1 {
				t.Fatalf("%d reports, want only %q", len(texts), want)
			}
			if got := <-texts; got != want {
				t.Fatalf("reported %q, want %q", got, want)
			}
		}
		p.Note("api", errors.New("starting"))
		p.Note("web", errors.New("no database"))
		time.Sleep(2 * time.Second)
		p.Note("api", nil)
		expect("not healthy yet: no database")
		p.Note("web", nil)
		expect("")
		for i := range 60 {
			p.Note("web", fmt.Errorf("request %d", i))
			time.Sleep(time.Second)
		}
		if n := len(texts); n == 0 || n > 6 {
			t.Errorf("%d reports in a minute of changing errors", n)
		}
	})
}
