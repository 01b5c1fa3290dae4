package webfiles

import (
	"fmt"
	"strings"
	"testing"
)

func TestResourcePathsAreBounded(t *testing.T) {
	for _, base := range []string{strings.Repeat(`<base href="a/">`, 1000), `<base href="` + strings.Repeat("a/", 1000) + `">`} {
		for _, r := range Resources("/", strings.NewReader(base+"<script src=b></script>"))["script"] {
			if len(r.Path) > maxBaseBytes {
				t.Errorf("%.30s: a path has %d bytes", base, len(r.Path))
			}
		}
	}
}

func BenchmarkResources(b *testing.B) {
	for _, n := range []int{6000, 60_000} {
		page := strings.Repeat(`<base href="a/"><script src=b></script>`, n)
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				Resources("/", strings.NewReader(page))
			}
		})
	}
}
