package fleet

import (
	"context"
	"sync"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/appio"
	"github.com/starlingdeploy/starling/server/routing/route"
)

// maxDisksAsked bounds the machines that are contacted for one page of nodes.
const maxDisksAsked = 200

// addFreeDisk asks live machines for their free disk space. The figure changes constantly, so putting it into
// reports or gossip would cause traffic in an idle cluster. A machine that does not answer in time gets no figure.
func (s *Service) addFreeDisk(ctx context.Context, page []starling.NodeStatus) {
	if s.replica.ToCells == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, appio.AskWithin)
	defer cancel()
	var wg sync.WaitGroup
	for i, asked := 0, 0; i < len(page) && asked < maxDisksAsked; i++ {
		n := &page[i]
		if !n.Alive || n.Cell == "" || n.Addr == "" {
			continue
		}
		asked++
		wg.Go(func() {
			disk, err := rpc.NewClient(route.To(s.replica.ToCells, n.Addr)).CellDisk(ctx)
			if err != nil {
				s.replica.Logger.Debug("cannot query free disk space", "machine", n.Name, "error", err)
				return
			}
			n.DiskFreeBytes = &disk.FreeBytes
		})
	}
	wg.Wait()
}
