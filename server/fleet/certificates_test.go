package fleet_test

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/fleet"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestOnlyLiveCachesAndWorkersAreRenewed(t *testing.T) {
	var signed []string
	node := func(name, region string, role starling.Role, alive bool) starling.Node {
		return starling.Node{Name: name, Region: region, Roles: []starling.Role{role}, Alive: alive}
	}
	members := []starling.Node{
		node("c1", "us", starling.RoleCache, true), node("m1", "us", starling.RoleMachine, true), node("s9", "us", starling.RoleServer, true),
		node("w1", "us", starling.RoleWorker, false),
	}
	b := servertest.NewBench(t, "us", func(c *server.Config) {
		c.Renew = func(id starling.Identity, _ ed25519.PublicKey) ([]byte, error) {
			signed = append(signed, fmt.Sprintf("%s/%s %v", id.Region, id.Name, id.Roles))
			return nil, nil
		}
	}, members...)
	key, err := pki.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	csr, err := pki.NewCSR(key)
	if err != nil {
		t.Fatal(err)
	}
	body, err := json.Marshal(rpc.RenewRequest{CSR: csr})
	if err != nil {
		t.Fatal(err)
	}
	method, path, _ := strings.Cut(rpc.RouteRenewMember.Pattern, " ")
	for i, n := range append(members, node("c1", "eu", starling.RoleCache, true), node("w2", "us", starling.RoleWorker, true)) {
		ctx, w := starling.WithIdentity(t.Context(), starling.Identity{Region: n.Region, Name: n.Name, Roles: n.Roles}), httptest.NewRecorder()
		b.Server.RPC().ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, path, bytes.NewReader(body)))
		if (w.Code == http.StatusForbidden) != (i > 0) {
			t.Errorf("%s/%s: %d %s", n.Region, n.Name, w.Code, w.Body)
		}
	}
	if !slices.Equal(signed, []string{"us/c1 [cache]"}) {
		t.Errorf("signed %q", signed)
	}
}

func TestExpiriesAreTheSoonestOfEachKind(t *testing.T) {
	all := []starling.Expiry{{Kind: starling.ExpiryCA, Name: "ca", At: time.Unix(5000, 0)}}
	for i := range int64(1000) {
		all = append(all, starling.Expiry{Kind: starling.ExpiryNode, Name: fmt.Sprint("n", i/2), At: time.Unix(1000-i, 0)})
	}
	got := servertest.NewBench(t, "us", func(c *server.Config) { c.Expiries = func() []starling.Expiry { return slices.Clone(all) } }).Server.Fleet.Expiries()
	if len(got) != fleet.MaxExpiriesOfKind+1 || got[0].Name != "n499" || got[1].Name != "n498" || got[fleet.MaxExpiriesOfKind].Name != "ca" {
		t.Errorf("%v", got)
	}
}
