package applog

import (
	"bytes"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestHighlightedSecretsAreMasked(t *testing.T) {
	grep := exec.CommandContext(t.Context(), "grep", "--color=always", "live")
	grep.Stdin = strings.NewReader("a sk_live_123s b\nalive\n")
	text, err := grep.Output()
	if err != nil {
		t.Fatal(err)
	}
	_, second, _ := strings.Cut(string(text), "\n")
	for size := 1; size <= len(text); size++ {
		var got bytes.Buffer
		w := NewMaskWriter(&got, []byte("sk_live_123s"))
		for part := range slices.Chunk(text, size) {
			if _, err := w.Write(part); err != nil {
				t.Fatal(err)
			}
		}
		if want := "a *** b\n" + second; got.String() != want {
			t.Fatalf("in writes of %d bytes: got %q, want %q", size, &got, want)
		}
	}
}
