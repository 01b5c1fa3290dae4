package route_test

import (
	"testing"

	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestRequestsBetweenServersUseNoProxy(t *testing.T) {
	if tr := servertest.OneRegion(t, 0).Server.Replica.Transport; tr.Proxy != nil || tr.DialContext == nil {
		t.Error("requests to other servers may use a proxy")
	}
}
