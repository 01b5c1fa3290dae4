package container

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestManualStatesTheSizeOfSharedMemory(t *testing.T) {
	page, err := os.ReadFile("../../../docs/app-file.md")
	if err != nil {
		t.Fatal(err)
	}
	if row := fmt.Sprintf("| `deploy.container.shm_mb` | `%d` |", defaultShmMB); !strings.Contains(string(page), row) {
		t.Errorf("docs/app-file.md lacks %s", row)
	}
}
