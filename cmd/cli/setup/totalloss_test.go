package setup

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestATotalLossNeedsEvidence(t *testing.T) {
	identify := probe(func(addr string) (starling.Identity, error) {
		return starling.Identity{}, map[string]error{
			"closed":  errors.Join(errNoAgent, syscall.ECONNREFUSED),
			"silent":  errors.Join(errNoAgent, os.ErrDeadlineExceeded),
			"expired": starling.ErrForbidden,
		}[addr]
	})
	for _, c := range []struct {
		servers string
		store   StoreActivity
		gone    bool
	}{
		{"closed closed closed", StoreUnchanged, true},
		{"closed closed closed", StoreMayBeActive, false},
		{"closed silent silent", StoreUnchanged, false},
		{"closed silent silent", StoreAbandoned, true},
		{"closed closed expired", StoreAbandoned, false},
		{"closed closed running", StoreAbandoned, false},
		{"", StoreAbandoned, false},
	} {
		if identify.serversAreGone(strings.Fields(c.servers), c.store) != c.gone {
			t.Errorf("want %+v", c)
		}
	}
}
