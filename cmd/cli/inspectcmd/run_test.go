package inspectcmd

import (
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestSavedOutputIsToldFromALog(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "dump.sql"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	unread, pipe, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer unread.Close()
	defer pipe.Close()
	for shell, tt := range map[string]struct {
		stdout, stderr io.Writer
		want           bool
	}{"> file": {file, pipe, true}, "> file 2>&1": {file, file, false}, "2> file | cat": {pipe, file, false}} {
		if got := isFileOfItsOwn(tt.stdout, tt.stderr); got != tt.want {
			t.Errorf("%s: %v, want %v", shell, got, tt.want)
		}
	}
}
