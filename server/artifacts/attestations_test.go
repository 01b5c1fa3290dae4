package artifacts

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

func TestPastAuthoritiesVouchForNoNewRelease(t *testing.T) {
	app := &starling.App{Name: "shop", Deploy: starling.DeploySpec{Provenance: &starling.ProvenanceDemand{Required: true}}}
	for _, past := range []bool{false, true} {
		if err := Meets(app, &starling.Attestation{App: "shop", Signer: "eu/w", Past: past}); (err != nil) != past {
			t.Errorf("past %t: %v", past, err)
		}
	}
}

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

	// Such a server cannot connect to its caches either.
	s.cfg.Blobs = refusedBlobs{err: credentials.Valid(time.Now())}
	data := []byte("chunk")
	_, missing := s.MissingChunks(t.Context(), []starling.Digest{starling.DigestOf(data)})
	for _, err := range []error{missing, s.PutChunk(t.Context(), starling.DigestOf(data), data)} {
		if !errors.Is(err, starling.ErrUnavailable) || errors.Is(err, starling.ErrForbidden) {
			t.Errorf("got %v, want an error that clients retry", err)
		}
	}
}

type refusedBlobs struct {
	Blobs
	err error
}

func (b refusedBlobs) Put(context.Context, starling.Digest, []byte) error { return b.err }

func (b refusedBlobs) Missing(context.Context, []starling.Digest) ([]starling.Digest, error) {
	return nil, b.err
}
