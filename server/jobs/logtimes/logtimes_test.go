package logtimes

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

var noon = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)

func stamped(t *testing.T, text string, r *Recorder) string {
	t.Helper()
	out, err := Stamp([]byte(text), r.Encode())
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func TestALineHasTheTimeOfItsFirstByte(t *testing.T) {
	const text = "one\ntwo\n\nthree"
	var r Recorder
	if got := stamped(t, text, &r); got != text {
		t.Errorf("without times: %q", got)
	}
	r.Add(4, noon)
	r.Add(0, noon.Add(time.Second)) // sent again
	r.Add(6, noon.Add(2*time.Second))
	r.Add(9, noon.Add(-time.Hour)) // the clock was set back
	want := noTime + "one\n2030-01-02T12:00:00Z two\n2030-01-02T12:00:02Z \n2030-01-02T12:00:02Z three"
	if got := stamped(t, text, &r); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	for n := range len(text) {
		if got := stamped(t, text[:n], &r); !strings.HasPrefix(want, got) {
			t.Errorf("the first %d bytes give %q", n, got)
		}
	}
	if _, err := Stamp([]byte(text), "0:x"); err == nil {
		t.Error("damaged times were accepted")
	}
}

func TestALongLogLosesResolutionEvenly(t *testing.T) {
	const seconds = 1800
	var r Recorder
	for i := range seconds {
		r.Add(int64(2*i), noon.Add(time.Duration(i)*time.Second))
	}
	if len(r.marks) > maxMarks || len(r.Encode()) > 2000 {
		t.Errorf("%d marks in %d bytes", len(r.marks), len(r.Encode()))
	}
	for i, line := range strings.SplitAfterN(stamped(t, strings.Repeat("x\n", seconds), &r), "\n", seconds) {
		at, err := time.Parse(time.RFC3339, strings.Fields(line)[0])
		if early := noon.Add(time.Duration(i) * time.Second).Sub(at); err != nil || early < 0 || early >= 8*time.Second {
			t.Fatalf("line %d is %v early (%v): %q", i, early, err, line)
		}
	}
}

func TestPrefixesAreBounded(t *testing.T) {
	text := bytes.Repeat([]byte("\n"), 4<<20)
	out, err := Stamp(text, "0:1")
	if err != nil || len(out) != len(text)+maxStampedLines*len(noTime) {
		t.Errorf("%d bytes became %d: %v", len(text), len(out), err)
	}
}
