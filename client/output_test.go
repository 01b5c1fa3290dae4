package client

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOutputGoesOnWhereItBroke(t *testing.T) {
	var calls atomic.Int64
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		text := func(id, text string) {
			fmt.Fprintf(w, "event: text\nid: %s\ndata: {\"region\":\"us\",\"machine\":\"m1\",\"text\":%q}\n\n", id, text)
		}
		last := r.Header.Get("Last-Event-ID")
		switch calls.Add(1) {
		case 1:
			if last != "" || r.URL.Query().Get("tail") != "5" || r.URL.Query().Get("process") != "web" {
				t.Errorf("begins after %q with %s", last, r.URL.RawQuery)
			}
			fmt.Fprint(w, "id: us/m1=a.1,us/m2=b.7\n\n")
			text("us/m1=a.4,us/m2=b.7", "one\n")
			fmt.Fprint(w, "event: text\nid: us/m1=a.8\ndata: {\"text\":\"two\\n\"}\n")
		case 2:
			if last != "us/m1=a.4,us/m2=b.7" {
				t.Errorf("resumes after %q", last)
			}
			text("us/m1=a.8,us/m2=b.7", "two\n")
			fmt.Fprint(w, ": still here\n\nevent: end\ndata: {}\n\n")
		}
	})
	var got strings.Builder
	err := c.AppOutput(t.Context(), starling.OutputQuery{App: "web", Tail: 5, Process: "web"}, func(o starling.Output) error {
		got.WriteString(o.Machine + " " + o.Text)
		return nil
	})
	if err != nil || got.String() != "m1 one\nm1 two\n" || calls.Load() != 2 {
		t.Errorf("%q, %v, after %d calls", got.String(), err, calls.Load())
	}
}
