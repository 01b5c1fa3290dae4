package testenv

import (
	"errors"
	"strings"
	"testing"
)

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
