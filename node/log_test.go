package node

import (
	"os"
	"strings"
	"testing"
	"time"
)

func TestJSONLogHasEachKeyOnce(t *testing.T) {
	c := Config{Name: "s1", Region: "us", LogJSON: true}
	if err := c.readLog(&settings{}); err != nil {
		t.Fatal(err)
	}
	var line strings.Builder
	c.Logger(&line).With("region", "eu").Info("heard", "level", 4, "after", time.Second, "error", os.ErrClosed)
	const want = `"level":"INFO","msg":"heard","node":"s1","region":"us","region_":"eu","level_":4,"after":"1s","error":"file already closed"}`
	if !strings.Contains(line.String(), want) {
		t.Error(&line)
	}
}
