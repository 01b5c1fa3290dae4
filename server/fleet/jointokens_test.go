package fleet_test

import (
	"crypto/ed25519"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/fleet"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestJoinTokensAreShownOnce(t *testing.T) {
	b := servertest.NewBench(t, "us", func(c *server.Config) {
		c.CA = func() starling.Digest { return starling.DigestOf([]byte("ca")) }
		c.Enrolment = &fleet.Enrolment{CA: func() []byte { return []byte("ca") }, Sign: func(string, ed25519.PublicKey, time.Duration, time.Time) ([]byte, error) {
			return nil, errors.New("nobody enrols in this test")
		}}
	})
	b.Look(b.Elect())
	s, ctx := b.Server, t.Context()
	k, err := s.Fleet.CreateJoinToken(ctx, "ann", starling.NewJoinToken{})
	if err != nil {
		t.Fatal(err)
	}
	text, err := starling.ParseJoinToken(k.Text)
	if err != nil || text.CA != starling.DigestOf([]byte("ca")) || text.Hash() != k.Hash || k.MaxUses != 1 || k.ExpiresAt.Sub(b.Clock.Now()) != 24*time.Hour {
		t.Errorf("%+v, %v", k, err)
	}
	other, err := s.Fleet.CreateJoinToken(ctx, "ann", starling.NewJoinToken{Uses: 7, TTL: starling.Duration(time.Hour)})
	if err != nil || other.ID == k.ID || other.Hash == k.Hash || other.MaxUses != 7 {
		t.Errorf("%+v, %v", other, err)
	}
	for what, n := range map[string]starling.NewJoinToken{
		"uses": {Uses: -1}, "too many": {Uses: starling.MaxMachinesPerRegion + 1}, "ttl": {TTL: -1},
		"long": {TTL: starling.Duration(3661 * 24 * time.Hour)}, "a tag": {Tags: map[string]string{"name": "m1"}},
	} {
		if _, err := s.Fleet.CreateJoinToken(ctx, "ann", n); !starling.IsInvalid(err) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if err := s.Fleet.RevokeJoinToken(ctx, "ann", k.ID); err != nil || !s.Fleet.JoinTokens()[0].Revoked && !s.Fleet.JoinTokens()[1].Revoked {
		t.Errorf("%v", err)
	}

	without := servertest.NewBench(t, "us", servertest.WithCells(4))
	without.Look(without.Elect())
	if _, err := without.Server.Fleet.CreateJoinToken(ctx, "ann", starling.NewJoinToken{}); !errors.Is(err, starling.ErrConflict) || !strings.Contains(err.Error(), "starling tls ca enrol") {
		t.Errorf("without an enrolment authority: %v", err)
	}
}
