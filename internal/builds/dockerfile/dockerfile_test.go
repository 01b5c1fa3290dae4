package dockerfile

import (
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func pinned(b Base) (string, error) { return "<" + b.Image + " " + b.Arch + ">", nil }

func unedited(_ Instruction, text string) string { return text }

const sample = `ARG V=20
ARG BASE=node:${V}-slim
FROM --platform=$BUILDPLATFORM \
  # a comment
  $BASE AS Build
RUN --mount=type=secret,id=npm-token --mount=from=tool:1,target=/t <<EOF
FROM inside
EOF
FROM never AS unused
RUN --mount=type=secret,id=other true
FROM nginx AS nginx
ARG P=80
ENV PORT=$P OTHER="a b"
FROM nginx
COPY --from=build /a /a
COPY --from="uv:2" /uv /
EXPOSE ${PORT}
`

func TestPinReplacesOnlyTheImagesThatAreUsed(t *testing.T) {
	f, err := Parse([]byte(sample), Options{Args: map[string]string{"V": "22", "P": "81"}, Arch: "arm64"})
	if err != nil {
		t.Fatal(err)
	}
	want := strings.NewReplacer(
		"$BUILDPLATFORM \\\n  # a comment\n  $BASE AS Build", "linux/"+runtime.GOARCH+" <node:22-slim "+runtime.GOARCH+"> AS Build\n\n",
		"tool:1", "<tool:1 arm64>", "nginx AS", "<nginx arm64> AS", "from=build", "from=Build", `"uv:2"`, "<uv:2 arm64>",
	).Replace(sample)
	if got, err := f.Pin(pinned, unedited); err != nil || string(got) != want {
		t.Errorf("got %v\n%s\nwant\n%s", err, got, want)
	}
	if ids := f.SecretIDs(); !slices.Equal(ids, []string{"npm-token"}) || SecretName(ids[0]) != "NPM_TOKEN" {
		t.Errorf("secrets: %v", ids)
	}
	if all := f.Target.Lineage(); all[len(all)-1].Words[0] != "81" || f.Target.Env["OTHER"] != "a b" {
		t.Errorf("variables: %v, %v", all[len(all)-1].Words, f.Target.Env)
	}
}

func TestBadFiles(t *testing.T) {
	for text, want := range map[string]string{
		"":                      "no instructions",
		"ARG A":                 "no FROM",
		"RUN true":              "line 1: RUN comes before",
		"FROM a b":              "write FROM IMAGE",
		"FROM a":                `no stage named "x"`,
		"FROM a\nRUN <<E\ntrue": "unterminated heredoc",
		"ARG A=x\n" + strings.Repeat("ARG A=$A$A$A\n", 60):        "16 MiB",
		"ARG A=x\n" + strings.Repeat("ARG A=${A//x/xxxxx}\n", 60): "16 MiB",
	} {
		if _, err := Parse([]byte(text), Options{Target: "x"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %q", text, err, want)
		}
	}
}

func parse(t *testing.T, text string, opts Options) *File {
	t.Helper()
	f, err := Parse([]byte(text), opts)
	if err != nil {
		t.Fatalf("%.80q: %v", text, err)
	}
	return f
}

func lastOf(f *File) Instruction { return f.Target.Instructions[len(f.Target.Instructions)-1] }

func TestPinTellsStagesFromImages(t *testing.T) {
	for text, want := range map[string]string{
		"\uFEFFARG A\nFROM a":                           "ARG A\nFROM <a arm64>",
		"FROM scratch\nCOPY --from=scratch a b":         "FROM scratch\nCOPY --from=scratch a b",
		"FROM a as Base\nFROM base":                     "FROM <a arm64> as Base\nFROM Base",
		"FROM a\nFROM b\nCOPY --from=0 a b":             "FROM <a arm64>\nFROM <b arm64>\nCOPY --from=0 a b",
		"FROM a AS x\nFROM b\nCOPY --from=0 a b":        "FROM <a arm64> AS x\nFROM <b arm64>\nCOPY --from=x a b",
		"FROM a\nCOPY --from=1 a b\nCOPY --from=-1 a b": "FROM <a arm64>\nCOPY --from=<1 arm64> a b\nCOPY --from=<-1 arm64> a b",
		"FROM a AS x\nFROM b AS x\nFROM x":              "FROM a AS x\nFROM <b arm64> AS x\nFROM x",
		"FROM a AS x\nCOPY --from=x a b":                "FROM <a arm64> AS x\nCOPY --from=x a b",
		"FROM a\nARG I=i\nCOPY --from='$I' a b":         "FROM <a arm64>\nARG I=i\nCOPY --from=<i arm64> a b",
		"FROM a\nRUN --mount=from=i --mount=from=i x":   "FROM <a arm64>\nRUN --mount=from=<i arm64> --mount=from=<i arm64> x",

		"FROM --platform=linux/x86_64 a\nCOPY --from=i a b": "FROM --platform=linux/amd64 <a amd64>\nCOPY --from=<i arm64> a b",
		"FROM --platform=aarch64 a":                         "FROM --platform=linux/arm64 <a arm64>",
		"FROM --platform=linux/arm/v7 a":                    "FROM --platform=linux/arm <a arm>",
		"FROM --platform=linux a":                           "FROM --platform=linux/" + runtime.GOARCH + " <a " + runtime.GOARCH + ">",
	} {
		if got, err := parse(t, text, Options{Arch: "arm64"}).Pin(pinned, unedited); err != nil || string(got) != want {
			t.Errorf("%q: got %q, want %q: %v", text, got, want, err)
		}
	}
}

func TestPinReportsTheLineOfAMissingImage(t *testing.T) {
	missing := errors.New("missing")
	for _, text := range []string{"ARG A\nFROM a", "FROM scratch\nCOPY --from=a a b"} {
		got, err := parse(t, text, Options{}).Pin(func(Base) (string, error) { return "", missing }, unedited)
		if got != nil || !errors.Is(err, missing) || err.Error() != "line 2: missing" {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}

func TestPinPassesEachUsedInstructionToEdit(t *testing.T) {
	f := parse(t, "FROM a AS x\n# note\nrun a \\\n b\nCOPY --link a b\nFROM b", Options{Target: "X"})
	got, err := f.Pin(pinned, func(in Instruction, text string) string { return fmt.Sprint(in.Line, in.Command, ": ", text) })
	if want := "1FROM: FROM <a " + runtime.GOARCH + "> AS x\n# note\n3RUN: run a \\\n b\n5COPY: COPY --link a b\nFROM b"; err != nil || string(got) != want {
		t.Errorf("got %q, want %q: %v", got, want, err)
	}
}

func TestAStageInheritsWithoutChangingItsParent(t *testing.T) {
	f := parse(t, "ARG G\nFROM a AS x\nENV A=1 B=1\nARG C D=1\nFROM x\nENV B=$A$A", Options{})
	var lineage []string
	for _, in := range f.Target.Lineage() {
		lineage = append(lineage, in.Text())
	}
	got := fmt.Sprintln(f.Target.Parent.Env, f.Target.Env, f.Args, lastOf(f).Written()[1], strings.Join(lineage, "; "))
	if want := "map[A:1 B:1] map[A:1 B:11] [G C D] $A$A FROM a AS x; ENV A=1 B=1; ARG C D=1; FROM x; ENV B=$A$A\n"; got != want {
		t.Errorf("got  %swant %s", got, want)
	}
}

func TestPlatformArgs(t *testing.T) {
	want := map[string]string{
		"BUILDOS": "linux", "BUILDARCH": runtime.GOARCH, "BUILDPLATFORM": "linux/" + runtime.GOARCH,
		"TARGETOS": "linux", "TARGETARCH": "other", "TARGETPLATFORM": "linux/other",
	}
	if got := PlatformArgs("other"); !maps.Equal(got, want) {
		t.Error(got)
	}
}

func TestLimitsOfAFile(t *testing.T) {
	full := "FROM a\n" + strings.Repeat("#"+strings.Repeat("x", 1022)+"\n", 1024)[:1<<20-7]
	// A replacement counts as the product of the sizes of its word and its variable: here 1 KiB and 16 KiB.
	expanding := "FROM a\nARG BIG ONE=1\nUSER ${BIG//y/z}" + strings.Repeat("-", 1024-11)
	for _, tt := range []struct{ text, want string }{
		{full, "<nil>"},
		{full + "x", "the file is larger than 1048576 bytes"},
		{strings.Repeat("FROM a\n", 256), "<nil>"},
		{strings.Repeat("FROM a\n", 257), "line 257: the file has more than 256 stages"},
		{"FROM a OF b", "line 1: write FROM IMAGE, or FROM IMAGE AS NAME"},
		{expanding, "<nil>"},
		{expanding + "\nUSER $ONE", "line 4: the variables expand to more than 16 MiB"},
		{expanding + "\nRUN --network=$ONE true", "line 4: the variables expand to more than 16 MiB"},
		{"FROM a\nARG BIG\nUSER $BIG" + strings.Repeat("-", 2048), "<nil>"},
	} {
		if _, err := Parse([]byte(tt.text), Options{Args: map[string]string{"BIG": strings.Repeat("x", 16<<10)}}); fmt.Sprint(err) != tt.want {
			t.Errorf("%.40q of %d bytes: got %v, want %s", tt.text, len(tt.text), err, tt.want)
		}
	}
}

func FuzzPin(f *testing.F) {
	f.Add(sample)
	f.Fuzz(func(t *testing.T, text string) {
		if file, err := Parse([]byte(text), Options{}); err == nil {
			if got, err := file.Pin(pinned, unedited); err != nil || strings.Count(string(got), "\n") < strings.Count(text, "\n") {
				t.Errorf("lines were lost: %v, %q", err, got)
			}
		}
	})
}

func TestASyntaxErrorHasItsLine(t *testing.T) {
	for text, want := range map[string]string{"FROM a\nRUN <<E": "line 2: unterminated heredoc", "": "file with no instructions"} {
		if _, err := Parse([]byte(text), Options{}); fmt.Sprint(err) != want {
			t.Errorf("%q: %v", text, err)
		}
	}
}
