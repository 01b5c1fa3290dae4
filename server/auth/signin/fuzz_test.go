package signin

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Whatever is put into a session, at any place, it is refused or says what it said.
func FuzzPass(f *testing.F) {
	r := newRig(f)
	good := must(r.write(starling.SessionSecretPrefix, &pass{ID: "s-1", Person: starling.Person{Name: "ada"}, Expires: time.Now().Add(24 * time.Hour)}))
	f.Add(uint16(0), uint16(0), "")
	f.Add(uint16(4), uint16(9999), "e30.AA.AA")
	f.Add(uint16(400), uint16(1), ".")
	f.Fuzz(func(t *testing.T, at, cut uint16, with string) {
		from := int(at) % len(good)
		k, err := r.Authenticate(good[:from] + with + good[min(len(good), from+int(cut)):])
		if !errors.Is(err, starling.ErrForbidden) && (err != nil || k.ID != "s-1" || k.Name != "ada" || k.Person.Groups != nil) {
			t.Errorf("%+v, %v", k, err)
		}
	})
}

// No claims make a person a job, or a job one of another repository or branch.
func FuzzClaims(f *testing.F) {
	f.Add(`{"email":"a","email_verified":true,"groups":["ci:x",1,"b"]}`)
	f.Add(`{"repository":"a/b","ref":"refs/heads/main","ref_type":"branch","event_name":"push"}`)
	f.Add(`{"project_path":"a/b","ref_path":"refs/heads/main","ref_type":"branch","pipeline_source":"push"}`)
	f.Add("e30.eyJpc3MiOiJ4In0.")
	f.Fuzz(func(t *testing.T, text string) {
		if claimedIssuer(text) != "" && !strings.Contains(text, ".") {
			t.Error("an issuer without a payload")
		}
		var all claims
		var c jobClaims
		if json.Unmarshal([]byte(text), &all) != nil || json.Unmarshal([]byte(text), &c) != nil {
			return
		}
		who, err := (&Provider{NameClaim: "email", GroupsClaim: "groups"}).person(all)
		if err == nil && slices.ContainsFunc(append(who.Groups, who.Name), func(s string) bool { return s == "" || strings.HasPrefix(s, jobPrefix) }) {
			t.Errorf("%+v", who)
		}
		for _, kind := range []string{kindGitHub, kindGitLab} {
			ci := CI{Name: "x", Kind: kind, Repositories: []string{"a/b"}, Branches: []string{"main"}}
			if who, err := ci.person(&c); err == nil && who.Name != "ci:x:a/b:main" {
				t.Errorf("%+v", who)
			}
		}
	})
}
