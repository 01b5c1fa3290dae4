package notify

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The proxy here forwards nothing.
func TestAddressGuardHoldsBehindAProxy(t *testing.T) {
	asked := make(chan string, 1)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- r.Method + " " + r.Host
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer proxy.Close()
	r := newRouter(&http.Transport{}, func(*http.Request) (*url.URL, error) { return url.Parse(proxy.URL) }, false)
	defer r.CloseIdleConnections()
	r.resolve = func(_ context.Context, _, host string) ([]netip.Addr, error) {
		if addr, ok := map[string]string{"chat.example": "192.0.2.1", "inside.example": "127.0.0.1"}[host]; ok {
			return []netip.Addr{netip.MustParseAddr(addr)}, nil
		}
		return nil, errors.New("no such host")
	}
	for host, allowed := range map[string]bool{
		"chat.example": true, "known-to-the-proxy.example": true,
		"inside.example": false, "localhost": false, "a.LOCALHOST.": false, "127.0.0.1": false, "[::ffff:127.0.0.1]": false, "2130706433": false, "0x7f.1": false,
	} {
		res, err := (&http.Client{Transport: r}).Post("https://"+host+"/", "", nil)
		if err == nil {
			t.Fatal(host, res.Status, res.Body.Close())
		}
		got := ""
		select {
		case got = <-asked:
		default:
		}
		if errors.Is(err, starling.ErrForbidden) == allowed || (got == "CONNECT "+host+":443") != allowed {
			t.Errorf("%s: the proxy saw %q, and the error is %v", host, got, err)
		}
	}
}
