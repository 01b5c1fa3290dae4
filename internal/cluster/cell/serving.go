package cell

import (
	"fmt"
	"net"
	"net/http"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Serving lists the members that have reported serving an app. The leader requests it when CellApp.Serving has
// changed. ErrUnavailable: this member is not the cell's speaker.
func (b *Brain) Serving(app string) (rpc.CellServing, error) {
	o := b.speaker
	if o == nil || !o.speaking {
		return rpc.CellServing{}, fmt.Errorf("%s is not the speaker of cell %.80q: %w", b.node.Name, b.place.Cell, starling.ErrUnavailable)
	}
	a := o.tally.apps[app]
	if a == nil {
		return rpc.CellServing{}, nil
	}
	out := rpc.CellServing{Serving: a.serving}
	for i := range o.tally.nodes {
		n := &o.tally.nodes[i]
		e := a.entries[n.Name]
		if e == nil || e.serves == 0 {
			continue
		}
		out.Heard.Set(o.slots[n.Name])
		host, _, err := net.SplitHostPort(n.Addr)
		if err == nil && e.report.Serves != nil {
			out.Servers = append(out.Servers, rpc.CellServer{Name: n.Name, Host: host, Serving: *e.serving()})
		}
	}
	return out, nil
}

func (m *Member) serveServing(r *http.Request, _ starling.Identity) (any, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.brain.Serving(r.URL.Query().Get("app"))
}
