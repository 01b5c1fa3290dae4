package testenv

import (
	"encoding/binary"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// WriteFile writes a file into a new temporary directory and returns its path.
func WriteFile(t *testing.T, name, content string) string {
	t.Helper()
	p := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(p, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return p
}

// AsPowerShellWrites encodes text as the > operator of Windows PowerShell does: UTF-16 with a BOM and CRLF.
func AsPowerShellWrites(text string) []byte {
	var b []byte
	for _, unit := range utf16.Encode([]rune("\uFEFF" + strings.ReplaceAll(text, "\n", "\r\n"))) {
		b = binary.LittleEndian.AppendUint16(b, unit)
	}
	return b
}

// ClosingServer returns the URL of an HTTP server that closes every connection without a response.
func ClosingServer(t *testing.T) string {
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	t.Cleanup(srv.Close)
	return srv.URL
}

// WantError checks that err contains part and, unless sentinel is nil, wraps sentinel.
func WantError(t *testing.T, err error, sentinel error, part string) {
	t.Helper()
	if err == nil || sentinel != nil && !errors.Is(err, sentinel) || !strings.Contains(err.Error(), part) {
		t.Errorf("error %v, want %v with %q", err, sentinel, part)
	}
}

// WantLines checks that out contains each line, with runs of white space in out reduced to one space.
func WantLines(t *testing.T, out string, lines ...string) {
	t.Helper()
	plain := strings.Join(strings.Fields(out), " ")
	for _, l := range lines {
		if !strings.Contains(plain, l) {
			t.Errorf("%q is not in\n%s", l, out)
		}
	}
}
