package node

import (
	"errors"
	"strings"
	"testing"
)

func wantError(t *testing.T, err error, sentinel error, part string) {
	t.Helper()
	if err == nil || sentinel != nil && !errors.Is(err, sentinel) || !strings.Contains(err.Error(), part) {
		t.Errorf("error %v, want %v with %q", err, sentinel, part)
	}
}
