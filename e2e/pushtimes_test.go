package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// Archives and reproducible builds give every version of a file the same time.
func TestChangedFolderWithFixedTimesGetsANewTime(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c, _ := processCluster(t, 1)
	setenv(t, "STARLING_ADDR", "http://"+c.near.HTTP)
	fixed, times := time.Unix(5e8, 0), map[int64]string{}
	for _, content := range []string{"one", "two", "six", "two"} {
		page, pulled := testenv.WriteFile(t, "page", content), filepath.Join(t.TempDir(), "out")
		c.ok(os.Chtimes(page, fixed, fixed))
		digest := strings.TrimSpace(mustCLI(t, "artifact", "push", filepath.Dir(page), "--quiet"))
		mustCLI(t, "artifact", "pull", digest, pulled)
		info, err := os.Stat(filepath.Join(pulled, "page"))
		c.ok(err)
		times[info.ModTime().Unix()] = content
	}
	if len(times) != 3 || times[fixed.Unix()] != "one" {
		t.Errorf("want one time for each content: %v", times)
	}
}
