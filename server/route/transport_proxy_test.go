package server

import "testing"

func TestRequestsBetweenServersUseNoProxy(t *testing.T) {
	if tr := oneRegion(t, 0).server.transport; tr.Proxy != nil || tr.DialContext == nil {
		t.Error("requests to other servers may use a proxy")
	}
}
