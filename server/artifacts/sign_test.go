package artifacts

import (
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

func TestServerWithAWrongClockDoesNotBlameThePusher(t *testing.T) {
	ca, err := pki.NewCA("acme", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	request := pki.Request{Name: "s1", Region: "eu", Roles: []starling.Role{starling.RoleServer}, TTL: time.Hour}
	cert, key, err := ca.Issue(request, time.Now().Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	credentials, err := pki.Load(ca.CertPEM(), cert, key)
	if err != nil {
		t.Fatal(err)
	}
	var s Store
	s.cfg.Sign = func(payload []byte) ([]byte, error) { return artifact.SignCache(payload, credentials) }
	if _, err := s.signPushed(t.Context(), starling.Digest{}, nil); !errors.Is(err, starling.ErrUnavailable) || errors.Is(err, starling.ErrForbidden) {
		t.Errorf("got %v, want an error that clients retry", err)
	}
}
