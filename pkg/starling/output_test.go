package starling

import (
	"fmt"
	"strings"
	"testing"
)

func TestOutputPlace(t *testing.T) {
	p := OutputPlace{}
	for i := range 3 * MaxMachinesFollowed { // machines that come and go, for months
		name := fmt.Sprintf("%s-%d", strings.Repeat("m", 58), i)
		p.Move(&Output{Region: "us", Machine: name, At: "0123456789abcdef.0123456789abcdef"})
		p.Move(&Output{Region: "us", Machine: name})
		if i >= MaxMachinesFollowed {
			p.Move(&Output{Region: "us", Machine: fmt.Sprintf("%s-%d", strings.Repeat("m", 58), i-MaxMachinesFollowed), At: OutputOver})
		}
		again, err := ParseOutputPlace("after", p.String())
		if err != nil || again.String() != p.String() || again.Of("us", name) == "" {
			t.Fatalf("%s: %v", p, err)
		}
	}
	for _, bad := range []string{"x", "us/m1", "us/m1=", "us/m1=zz", "us/M1=a.1", "/m1=a.1", "us/m1=a.1,", strings.Repeat("us/m1=a.1,", 10_000)} {
		if _, err := ParseOutputPlace("after", bad); !IsInvalid(err) {
			t.Errorf("%.40q: %v", bad, err)
		}
	}
}

func TestOutputText(t *testing.T) {
	var text OutputText
	var got strings.Builder
	for _, o := range []Output{
		{Machines: 1}, {Region: "us", Machine: "m1", Text: "alone\n"}, {Machines: 2}, {Region: "us", Machine: "m1", Text: "one\nhalf"}, {Region: "us", Machine: "m1", Text: " a line\nprompt"},
		{Region: "us", Machine: "m2", Text: "two\n"}, {Region: "eu", Machine: "m2", Text: "far\n"}, {}, {Note: "all"}, {Region: "us", Machine: "m1", Note: "gone"},
	} {
		got.WriteString(text.Add(&o))
	}
	if want := "alone\nm1: one\nm1: half a line\nm1: prompt\nm2: two\neu/m2: far\n--- all\n--- m1: gone\n"; got.String() != want {
		t.Errorf("%q, want %q", got.String(), want)
	}
}

func TestMissingOutputNamesWhatAReleaseHas(t *testing.T) {
	plain := DeploySpec{Run: []string{"./server"}}
	logged := DeploySpec{Run: plain.Run, Proxy: &Proxy{AccessLog: true}}
	several := DeploySpec{Processes: map[string]Process{"web": {Count: 2}, "access": {}}, Jobs: map[string]ScheduledJob{"report": {}}}
	for _, c := range []struct {
		deploy     DeploySpec
		part, want string
	}{
		{plain, "", ""},
		{plain, "web", "named web: ask for all of its output"},
		{plain, "access", "set access_log = true in the proxy block, and deploy"},
		{logged, "access", ""},
		{logged, "web", "named web: ask for all of its output"},
		{several, "web.2", ""},
		{several, "web.3", "no copy web.3: ask for web"},
		{several, "access.1", ""},
		{several, "access.2", "no copy access.2: ask for access"},
		{several, "report", ""},
		{several, "access", ""},
		{several, "wbe.2", "named wbe: use one of access, web, report"},
	} {
		if got := c.deploy.MissingOutput(c.part); !strings.HasSuffix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%q: got %q, want %q", c.part, got, c.want)
		}
	}
}
