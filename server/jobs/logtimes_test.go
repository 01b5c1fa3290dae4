package jobs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// A new leader does not know when its predecessor got a line, and must not show the time of the repetition.
func TestLogTimesAcrossLeaders(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := servertest.OneRegion(t, 0)
		b.App("web", nil)
		b.Submit("d1", "web", starling.Digest{})
		b.Elect()
		worker := servertest.ClientOf(b.Server, servertest.USWorker)
		job, err := worker.Lease(t.Context(), rpc.LeaseRequest{})
		if err != nil {
			t.Fatal(err)
		}
		write := func(offset int64, text string) (prefix string) {
			t.Helper()
			b.Clock.Advance(2 * time.Second)
			if _, err := worker.JobLog(t.Context(), "d1", rpc.LogRequest{Lease: job.Lease, Offset: offset, Data: []byte(text)}); err != nil {
				t.Fatal(err)
			}
			return b.Clock.Now().UTC().Format(time.RFC3339) + " "
		}
		expect := func(want string) {
			t.Helper()
			if part, err := b.Server.Jobs.TimedLog(t.Context(), "d1", 0); err != nil || string(part.Data) != want {
				t.Errorf("got (%v):\n%swant:\n%s", err, part.Data, want)
			}
		}
		first := write(0, "one\n")
		expect(first + "one\n")

		const text = "one\ntwo\nthree\n"
		b.Elect()
		second := write(4, "two\n")
		write(0, "one\ntwo\n")
		want := strings.Repeat(" ", len(first)) + "one\n" + second + "two\n" + write(8, "three\n") + "three\n"
		expect(want)

		digest := starling.DigestOf([]byte(text))
		if err := b.Blobs.Put(t.Context(), digest, []byte(text)); err != nil {
			t.Fatal(err)
		}
		if err := worker.Fail(t.Context(), "d1", rpc.FailRequest{Lease: job.Lease, Reason: "no", Log: digest}); err != nil {
			t.Fatal(err)
		}
		b.Elect()
		expect(want)
		if part, err := b.Server.Jobs.BuildLog(t.Context(), "d1", 0); err != nil || string(part.Data) != text {
			t.Errorf("without times: %q, %v", part.Data, err)
		}
	})
}
