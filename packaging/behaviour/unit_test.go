package behaviour

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestComparison(t *testing.T) {
	for _, c := range []struct{ name, file, before, after, want string }{
		{"exit code", "a.exit", "1\n", "2\n", "- 1; + 2"},
		{"order of lines", "a.txt", "x\ny\n", "y\nx\n", "- x; + x"},
		{"line ending", "a.http", "x\r\n", "x", `- x\r; + x<no newline>`},
		{"case of a header", "a.http", "Etag: 1\n", "ETag: 1\n", "- Etag: 1; + ETag: 1"},
		{"ID and measurement", "a.stdout", "d-aaaaaaaaaaaa failed in 12ms\n", "d-bbbbbbbbbbbb failed in 1m2.5s\n", ""},
		{"configured duration", "a.stdout", "bake 1s\n", "bake 2s\n", "- bake 1s; + bake 2s"},
		{"time format", "a.txt", "2020-01-01T00:00:00Z\n", "2020-01-01 00:00:00\n", "- <RFC 3339>; + <date> <time>"},
		{"padding", "a.stdout", "FOR  B\n1s   x\n", "FOR    B\n1m10s  x\n", ""},
		{"moved cell", "a.stdout", "A  B  C\nx  y  \n", "A  B  C\nx     y\n", "- x | y |; + x |  | y"},
		{"column", "a.stdout", "A  B\n", "A  C\n", "s/a.columns - A | B; s/a.columns + A | C; - A | B; + A | C"},
		{"added field", "a.json", `[{"a":1}]`, `[{"b":2,"a":1}]`, ""},
		{"removed field", "a.json", `{"a":null}`, `{}`, "- $.a = null"},
		{"changed field", "a.json", `{"a":1}`, `{"a":"1"}`, `- $.a = 1; + $.a = "1"`},
		{"added element", "a.json", `[1]`, `[1,2]`, "+ $[1] = 2"},
		{"added document", "a.json", `{}`, `{} {}`, "+ documents[1] = <object>"},
		{"null for an array", "a.json", `[]`, `null`, "- $ = <array>; + $ = null"},
		{"varying field", "a.json", `{"total_ms":1,"silent_ms":1}`, `{"total_ms":2}`, ""},
		{"removed varying field", "a.json", `{"total_ms":1}`, `{}`, "- $.total_ms = <number>"},
	} {
		t.Run(c.name, func(t *testing.T) {
			read := func(content string) recording {
				r, err := readRecording("s", fstest.MapFS{c.file: {Data: []byte(content)}})
				if err != nil {
					t.Fatal(err)
				}
				return r
			}
			got := strings.Join(compare(read(c.before), read(c.after)), "; ")
			if got = strings.ReplaceAll(got, "s/"+c.file+" ", ""); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestMissingObservationIsADifference(t *testing.T) {
	got := compare(recording{"s/a": {}}, recording{"s/b": {}})
	if want := []string{"s/a - <observation>", "s/b + <observation>"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEmptyRecordingIsAnError(t *testing.T) {
	for want, dir := range map[string]fstest.MapFS{"recorded nothing": {}, "invalid JSON": {"a.json": {}}} {
		_, err := readRecording("s", dir)
		testenv.WantError(t, err, nil, want)
	}
}

func TestInvalidAcceptedFile(t *testing.T) {
	for text, want := range map[string]string{
		"reason: r\n\ns/a + x":   "does not start with a reason",
		"reason: r\nother/a + x": "belongs to scenario",
		"reason: r\ns/a":         "neither",
	} {
		_, err := parseAccepted(text, "s")
		testenv.WantError(t, err, nil, want)
	}
}

func TestEntryAcceptsOneOccurrence(t *testing.T) {
	accepted, err := parseAccepted("# comment\nreason: r\ns/a + x\ns/a - y\n", "s")
	if err != nil {
		t.Fatal(err)
	}
	found := []string{"s/a + x", "s/a + x"}
	unlisted, stale := subtract(found, accepted), subtract(accepted, found)
	if !slices.Equal(unlisted, []string{"s/a + x"}) || !slices.Equal(stale, []string{"s/a - y"}) {
		t.Errorf("unlisted %q, stale %q", unlisted, stale)
	}
}
