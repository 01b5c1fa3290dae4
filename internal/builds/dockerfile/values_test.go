package dockerfile

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestInstructionsKnowTheArgumentsThatTheyUseFirst(t *testing.T) {
	f, err := Parse([]byte(`ARG G=global
FROM scratch AS a
ENV E=1
ARG E=2 A B=b G
COPY a /
LABEL x=$B y=${G:-z}
FROM a
CMD ["a"]
RUN a
ARG H=h
COPY <<E /
E
RUN b`), Options{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, in := range f.Instructions() {
		if len(in.Values) > 0 || in.HidesEnv || in.ExecForm {
			got = append(got, fmt.Sprint(in.Line, in.Values, in.HidesEnv, in.ExecForm))
		}
	}
	if want := "4 [] true false, 6 [B=b G=global] false false, 8 [] false true, 9 [E=2 A] false false, 11 [H=h] false false"; strings.Join(got, ", ") != want {
		t.Errorf("got  %s\nwant %s", strings.Join(got, ", "), want)
	}
}

func TestUnusedArgumentsAreBounded(t *testing.T) {
	for n, want := range map[int]int{256: 0, 257: 257} {
		f, err := Parse([]byte("FROM scratch\nARG"+strings.Repeat(" A", n)+"\nUSER 1"), Options{})
		if err != nil || len(f.Target.Instructions[2].Values) != want {
			t.Errorf("%d arguments: %v", n, err)
		}
	}
}

func TestASyntaxErrorHasItsLine(t *testing.T) {
	for text, want := range map[string]string{"FROM a\nRUN <<E": "line 2: unterminated heredoc", "": "file with no instructions"} {
		if _, err := Parse([]byte(text), Options{}); fmt.Sprint(err) != want {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestOnlyASmallFileIsRead(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(root.WriteFile("largest", make([]byte, MaxBytes), 0o600), root.WriteFile("large", make([]byte, MaxBytes+1), 0o600)); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"largest": "<nil>", "large": "not a file of at most", ".": "not a file", "missing": "no such file"} {
		if text, err := Read(root, name); !strings.Contains(fmt.Sprint(err), want) || (err == nil) != (len(text) == MaxBytes) {
			t.Errorf("%s: %d bytes, %v", name, len(text), err)
		}
	}
	if err := root.Close(); err != nil {
		t.Error(err)
	}
}
