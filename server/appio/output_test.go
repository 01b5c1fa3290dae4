package appio_test

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/appio"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestOnlySomeOfManyMachinesAreFollowed(t *testing.T) {
	var asked atomic.Int64
	b := servertest.AppWorld(t, starling.MaxMachinesFollowed+8, func(w http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		if r.URL.Query().Get("machine") == "m03" {
			rpc.WriteProblem(w, fmt.Errorf("no disk: %w", starling.ErrUnavailable))
			return
		}
		_ = rpc.WriteLines(w).Write(rpc.OutputPart{Text: r.URL.Query().Get("tail") + " of " + r.URL.Query().Get("machine") + "\n", At: "a.1"}) // the test sees what is missing
	})
	read, err := b.Server.AppIO.AppOutput(t.Context(), starling.OutputQuery{App: "web", Tail: 7})
	if err != nil {
		t.Fatal(err)
	}
	var all starling.OutputText
	var text strings.Builder
	if err := read(func(o starling.Output) error { text.WriteString(all.Add(&o)); return nil }); err != nil {
		t.Fatal(err)
	}
	want := "--- the app runs on 40 machines; showing output from the first 32: specify a machine or a region to see the others\nm00: 7 of m00\nm01: 7 of m01\nm02: 7 of m02\n--- m03: no more output available: "
	if !strings.HasPrefix(text.String(), want) || !strings.Contains(text.String(), "no disk") || !strings.HasSuffix(text.String(), "m31: 7 of m31\n") || asked.Load() != 32+30 { // all at first, and each again in its turn but the first and the one that fails
		t.Errorf("%d machines were asked: %s", asked.Load(), text.String())
	}
	for q, want := range map[*starling.OutputQuery]error{
		{App: "nope"}: starling.ErrNotFound, {App: "web", Machine: "nope"}: starling.ErrNotFound, {App: "web", Region: "nope"}: starling.ErrNotFound,
		{App: "web", Machine: "m03"}: starling.ErrUnavailable,
	} {
		if _, err := b.Server.AppIO.AppOutput(t.Context(), *q); !errors.Is(err, want) {
			t.Errorf("%+v: %v", q, err)
		}
	}
	b.Members.Alive("m05", false)
	b.Speak(b.Server.Replica.LeaderTerm())
	if _, err := b.Server.AppIO.AppOutput(t.Context(), starling.OutputQuery{App: "web", Machine: "m05"}); !errors.Is(err, starling.ErrUnavailable) || !strings.Contains(err.Error(), "us/m05 is not alive") {
		t.Errorf("a machine that is gone: %v", err)
	}
}

// A machine is left while its reader does not keep up, and nothing is lost.
func TestSlowReadersLeaveTheirMachines(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Second) // lets the machine notice that its reader is gone
		var streams atomic.Int64
		b := servertest.AppWorld(t, 1, func(w http.ResponseWriter, r *http.Request) {
			streams.Add(1)
			_, after, _ := strings.Cut(r.URL.Query().Get("after"), ".")
			n, err := strconv.Atoi(after)
			if err != nil {
				n = 0
			}
			for out := rpc.WriteLines(w); r.Context().Err() == nil; time.Sleep(time.Millisecond) {
				n++
				if out.Write(rpc.OutputPart{Text: fmt.Sprintln(n), At: "a." + strconv.Itoa(n)}) != nil {
					return
				}
			}
		})
		read, err := b.Server.AppIO.AppOutput(t.Context(), starling.OutputQuery{App: "web", Follow: true})
		if err != nil {
			t.Fatal(err)
		}
		last, enough := 0, errors.New("enough")
		err = read(func(o starling.Output) error {
			if o.Text == "" {
				return nil
			}
			if last++; o.Text != fmt.Sprintln(last) {
				return fmt.Errorf("%q after %d", o.Text, last-1)
			}
			switch last {
			case 10:
				time.Sleep(2 * appio.OutputSlowAfter)
			case 500:
				return enough
			}
			return nil
		})
		if !errors.Is(err, enough) || streams.Load() != 2 {
			t.Errorf("%v, by %d streams", err, streams.Load())
		}
	})
}

func TestOutputSaysThatTheReleaseLacksAProcess(t *testing.T) {
	b := servertest.AppWorld(t, 1, func(w http.ResponseWriter, _ *http.Request) {
		_ = rpc.WriteLines(w).Write(rpc.OutputPart{Text: "an earlier line\n", At: "a.1"}) // the test sees what is missing
	})
	read, err := b.Server.AppIO.AppOutput(t.Context(), starling.OutputQuery{App: "web", Process: "wroker"})
	if err != nil {
		t.Fatal(err)
	}
	var text string
	if err := read(func(o starling.Output) error { text += o.Note + "|" + o.Text; return nil }); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(text, "no process or job named wroker") || !strings.Contains(text, "an earlier line") {
		t.Error(text)
	}
}
