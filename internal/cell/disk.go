package cell

import (
	"fmt"
	"net/http"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func (m *Member) serveDisk(*http.Request, starling.Identity) (any, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(m.conf.DataDir, &st); err != nil {
		return nil, fmt.Errorf("read free disk space: %w", err)
	}
	return rpc.CellDisk{FreeBytes: int64(st.Bavail * uint64(st.Bsize))}, nil
}
