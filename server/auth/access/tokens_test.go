package access_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestTokens(t *testing.T) {
	b := servertest.NewBench(t, "us", nil)
	b.Elect()
	ctx := t.Context()
	first, err := b.Server.Access.BootstrapToken(ctx)
	if err != nil || first.Role != starling.ACLOperator || !strings.HasPrefix(first.Secret, "st_") || len(first.Secret) != 3+52 {
		t.Fatalf("%+v, %v", first, err)
	}
	if _, err := b.Server.Access.BootstrapToken(ctx); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("a second bootstrap: %v", err)
	}
	short, err := b.Server.Access.CreateToken(ctx, "ann", starling.NewToken{Name: "ci", Role: starling.ACLDeployer, TTL: starling.Duration(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	if short.Secret == first.Secret || short.ID == first.ID {
		t.Error("two tokens are the same")
	}
	for _, bad := range []starling.NewToken{{Role: starling.ACLViewer}, {Name: "x", Role: "god"}, {Name: "x", Role: starling.ACLViewer, TTL: -1}} {
		if _, err := b.Server.Access.CreateToken(ctx, "ann", bad); !starling.IsInvalid(err) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
	if got, err := b.Server.Access.Authenticate(short.Secret); err != nil || got.ID != short.ID {
		t.Errorf("%+v, %v", got, err)
	}
	for _, wrong := range []string{"", "st_", short.Secret + "a", strings.ToUpper(short.Secret), strings.Repeat("x", 1<<16), short.Hash.String()} {
		if _, err := b.Server.Access.Authenticate(wrong); !errors.Is(err, starling.ErrForbidden) {
			t.Errorf("secret %.20q: %v", wrong, err)
		}
	}
	b.Clock.Advance(time.Hour)
	if _, err := b.Server.Access.Authenticate(short.Secret); !errors.Is(err, starling.ErrForbidden) {
		t.Errorf("expired: %v", err)
	}
	if err := b.Server.Access.RevokeToken(ctx, "ann", first.ID); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Server.Access.Authenticate(first.Secret); !errors.Is(err, starling.ErrForbidden) {
		t.Errorf("revoked: %v", err)
	}
	if len(b.Server.Access.Tokens()) != 2 {
		t.Error("tokens are not listed")
	}
}
