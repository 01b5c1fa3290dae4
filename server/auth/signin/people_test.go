package signin

import (
	"errors"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/signin/signintest"
)

// answerWith has the provider put another ID token into its answers.
func (r *rig) answerWith(token string) {
	r.provider.Rewrite.Store(new(func(answer string) string {
		return regexp.MustCompile(`"id_token":"[^"]*"`).ReplaceAllString(answer, `"id_token":"`+token+`"`)
	}))
}

func TestPeoplesIDTokens(t *testing.T) {
	r := withProvider(t)
	stranger := must(signintest.NewCI())
	defer stranger.Close()
	good := func(proof starling.SessionProof) claims {
		return claims{
			"iss": r.provider.URL, "aud": signintest.PublicClient, "sub": "ada", "exp": time.Now().Unix() + 300, "nonce": nonceOf(proof.Verifier),
			"email": "ada@example.com", "email_verified": true, "groups": []string{},
		}
	}
	for _, c := range append(r.tokenCases(), []tokenCase{
		{claims{"iss": stranger.URL}, "different provider"},
		{claims{"azp": "another-client"}, "different sign-in"},
		{claims{"nonce": "another"}, "different sign-in"},
		{claims{"email_verified": false}, "not verified"},
		{claims{"email_verified": nil}, ""}, // from the user info
		{claims{"email": ""}, "sent no email"},
		{claims{"email": "ci:github:acme/shop:main"}, "for CI jobs"},
		{claims{"email": "ada\n@example.com"}, "printable"},
		{claims{"email": nil}, ""}, // from the user info
		{claims{"email": nil, "sub": "bob"}, "different person"},
		{claims{"groups": slices.Repeat([]string{strings.Repeat("g", 36)}, 1000)}, "1000 groups"},
	}...) {
		proof := r.code("ada")
		said := good(proof)
		maps.Copy(said, c.but)
		token := must(r.provider.Sign(t.Context(), said))
		r.answerWith(token)
		r.judges(proof, c.words)
		r.judges(starling.SessionProof{IDToken: token}, "no CI")
		r.knows(token, "not a valid session")
	}
	proof := r.code("ada")
	r.answerWith(must(stranger.GitHub(good(proof))))
	r.judges(proof, "signature")
	r.answerWith("")
	r.judges(r.code("ada"), "malformed")
}

func TestStolenCode(t *testing.T) {
	r := withProvider(t)
	proof := r.code("ada")
	r.judges(starling.SessionProof{Code: proof.Code, Verifier: r.code("eve").Verifier, RedirectURI: redirect}, "invalid_grant")
	r.open(proof)
	r.judges(proof, "invalid_grant")
	if _, err := r.Browser(t.Context(), "http://starling.example/ui/signed-in"); !starling.IsInvalid(err) {
		t.Errorf("back by plain HTTP: %v", err)
	}
}

func TestDeviceCode(t *testing.T) {
	r := withProvider(t)
	for client, secret := range map[string]string{signintest.PublicClient: "", signintest.SecretClient: signintest.ClientSecret} {
		r.as(client, secret)
		d := must(r.Device(t.Context()))
		proof := starling.SessionProof{DeviceCode: d.DeviceCode}
		if s := r.open(proof); !s.Pending || s.Secret != "" {
			t.Errorf("before it is confirmed: %+v", s)
		}
		must(r.provider.Visit(d.URL, "ada"))
		if s := r.open(renewal(r.open(proof))); s.Person.Name != "ada@example.com" {
			t.Errorf("%+v", s.Person)
		}
		d = must(r.Device(t.Context()))
		must(r.provider.Visit(d.URL, ""))
		r.judges(starling.SessionProof{DeviceCode: d.DeviceCode}, "access_denied")
	}
}

func TestRenewal(t *testing.T) {
	r := withProvider(t)
	first, bob, eve := r.open(r.code("ada")), r.open(r.code("bob")), r.open(r.code("eve"))
	r.provider.Lock("bob")
	r.judges(renewal(bob), "invalid_grant")
	r.provider.Say("eve", claims{"email": "ada@example.com"})
	r.judges(renewal(eve), "different person")

	r.provider.Down.Store(true)
	if _, err := r.Open(t.Context(), renewal(first)); !errors.Is(err, starling.ErrUnavailable) {
		t.Errorf("while the provider is down: %v", err)
	}
	r.knows(first.Secret, "")
	r.provider.Down.Store(false)

	r.Sessions = r.node("west", starling.RoleServer)
	r.as(signintest.PublicClient, "")
	r.provider.Say("ada", claims{"groups": []string{"sre", "ci:github"}})
	r.ahead = 20 * time.Minute
	s := r.open(renewal(first))
	if k := must(r.Authenticate(s.Secret)); k.ID != first.ID || k.Role != "" || !slices.Equal(k.Person.Groups, []string{"sre"}) {
		t.Errorf("%+v, %+v", k, k.Person)
	}
	r.ahead = 40 * time.Minute
	r.answerWith("") // a renewal need not bring an ID token
	s = r.open(renewal(s))
	r.ahead = 50 * time.Minute
	r.knows(s.Secret, "expired")
	r.judges(renewal(s), "expired")
}

func TestStrangersHoldUpNoRenewal(t *testing.T) {
	r := withProvider(t)
	s := r.open(r.code("ada"))
	var asking, held sync.WaitGroup
	held.Add(maxIssuerConns)
	renewed := make(chan struct{})
	defer asking.Wait()
	defer close(renewed)
	r.provider.Before.Store(new(func(req *http.Request) {
		if req.PostFormValue("code") == "guess" {
			held.Done()
			<-renewed
		}
	}))
	for range maxIssuerConns {
		asking.Go(func() {
			r.judges(starling.SessionProof{Code: "guess", Verifier: "v", RedirectURI: redirect}, "invalid_grant")
		})
	}
	held.Wait()
	r.open(renewal(s))
}

// What the client's secret gets from the provider is an ID token at best.
func TestStolenClientSecret(t *testing.T) {
	r := withProvider(t)
	r.as(signintest.SecretClient, signintest.ClientSecret)
	thief := must(r.trust.Load().client(t.Context())).oauth
	thief.RedirectURL = redirect
	proof := r.code("ada")
	got := must(thief.Exchange(t.Context(), proof.Code, oauth2.VerifierOption(proof.Verifier)))
	r.judges(starling.SessionProof{IDToken: got.Extra("id_token").(string)}, "no CI")
	r.judges(starling.SessionProof{Renewal: got.RefreshToken}, "not a valid session")
	r.knows(got.AccessToken, "not a valid session")
}

func TestSignOut(t *testing.T) {
	r := withProvider(t)
	for client, secret := range map[string]string{signintest.PublicClient: "", signintest.SecretClient: signintest.ClientSecret} {
		r.as(client, secret)
		s, other := r.open(r.code("ada")), r.open(r.code("ada"))
		r.verdict(r.Close(t.Context(), s.Renewal, func(k *starling.Token) error { r.ended[k.ID] = true; return nil }), "")
		r.knows(s.Secret, "was revoked")
		r.judges(renewal(s), "was revoked")
		r.knows(other.Secret, "")
		clear(r.ended)
		r.judges(renewal(s), "invalid_grant")
	}
}

func TestStolenSecret(t *testing.T) {
	r := withProvider(t)
	s, eve := r.open(r.code("ada")), r.open(r.code("eve"))
	r.knows(s.Secret, "")
	r.judges(starling.SessionProof{Renewal: s.Secret}, "not a valid session")
	r.judges(starling.SessionProof{Renewal: renewalPrefix + s.Secret[4:]}, "not signed")
	r.knows(starling.SessionSecretPrefix+s.Renewal[4:], "not signed")
	text, _, _ := strings.Cut(s.Secret, ".")
	_, signature, _ := strings.Cut(eve.Secret, ".")
	r.knows(text+"."+signature, "not signed")
	newRig(t).knows(s.Secret, "not signed by a server of this cluster")
	r.ahead = DefaultTTL
	r.knows(s.Secret, "expired")
}

func TestWhoSignsSessions(t *testing.T) {
	r := newRig(t)
	for role, words := range map[starling.Role]string{
		starling.RoleServer: "", starling.RoleWorker: "is not a server", starling.RoleCache: "is not a server", starling.RoleMachine: "is not a server",
	} {
		r.knows(must(r.node("west", role).write(starling.SessionSecretPrefix, &pass{Expires: time.Now().Add(time.Hour)})), words)
	}
}
