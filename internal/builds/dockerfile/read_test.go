package dockerfile

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestReadIgnore(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	const clean = ".env\ngrün\n"
	for saved, want := range map[string]string{
		string(testenv.AsPowerShellWrites(clean)): clean,
		".env\rgrün\r":                        clean,
		"\uFEFF.env\r\n\uFEFFgrün\r\n\x1a":    clean,
		"# gr\xfcn\nIcon[\r]\n":               "# gr\xfcn\nIcon[\r]\n",
		".env\ngr\xfcn\n":                     "f: line 2: is not UTF-8",
		".\x00e\x00n\x00v\x00":                "f: line 1: has a NUL",
		".git\n.\x00e\x00n\x00v\x00":          "f: line 2: has a NUL",
		"\xff\xfea\x00\n\x00.env\n":           "f: line 2: starts as UTF-16",
		strings.Repeat("a", MaxBytes+1):       strings.Repeat("a", MaxBytes+1),
		strings.Repeat("a", maxIgnoreBytes+1): "f is not a file of at most",
	} {
		if err := root.WriteFile("f", []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadIgnore(root, "f"); string(got) != want && !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%.30q: %q, %v", saved, got, err)
		}
	}
}

func TestParseDecodes(t *testing.T) {
	const clean = "FROM a\nENV A=grün\n"
	for _, saved := range []string{string(testenv.AsPowerShellWrites(clean)), " # gr\xfcn\n" + clean, clean + "RUN sed -i 's/\r//' a"} {
		if f, err := Parse([]byte(saved), Options{}); err != nil || f.Target.Env["A"] != "grün" || len(f.Target.Instructions) > 3 {
			t.Errorf("%q: %v", saved, err)
		}
	}
	if _, err := Parse([]byte("FROM a\nENV A=gr\xfcn"), Options{}); !strings.HasPrefix(fmt.Sprint(err), "line 2: is not UTF-8") {
		t.Error(err)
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
