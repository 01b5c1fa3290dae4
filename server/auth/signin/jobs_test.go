package signin

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/signin/signintest"
)

func withCI(t *testing.T, kind string) (*rig, *signintest.CI) {
	testenv.Integration(t)
	r, ci := newRig(t), must(signintest.NewCI())
	t.Cleanup(ci.Close)
	c := &CI{Name: kind, Issuer: ci.URL, Audience: signintest.Audience, OwnerID: "4711", Repositories: []string{"acme/*"}, Branches: []string{"main", "release/*"}}
	r.Believe(Trust{CI: []CI{*must(c, c.Finish(""))}, TTL: DefaultTTL, MaxAge: DefaultMaxAge})
	return r, ci
}

func job(token string, err error) starling.SessionProof {
	return starling.SessionProof{IDToken: must(token, err)}
}

func TestGitHubJobs(t *testing.T) {
	t.Parallel()
	r, ci := withCI(t, kindGitHub)
	_, stranger := withCI(t, kindGitHub)
	good := job(ci.GitHub(nil))
	if s := r.open(good); s.Person.Name != "ci:github:acme/shop:main" || !slices.Equal(s.Person.Groups, []string{"ci:github", "ci:github:acme/shop"}) || s.Renewal != "" {
		t.Errorf("%+v", s)
	}
	r.judges(job(stranger.GitHub(nil)), "no CI")
	r.judges(job(stranger.GitHub(claims{"iss": ci.URL})), "signature")
	r.judges(job(ci.GitLab(nil)), "repository")
	for _, alg := range []string{"none", "HS256"} {
		head := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"` + alg + `"}`))
		r.judges(job(head+"."+strings.Split(good.IDToken, ".")[1]+".", nil), "algorithm")
	}
	for _, c := range append(r.tokenCases(), []tokenCase{
		{claims{"ref": "refs/heads/release/1", "event_name": "workflow_dispatch"}, ""},
		{claims{"repository": "acme-2/shop"}, "repository"},
		{claims{"repository_owner_id": "1"}, "owner"},
		{claims{"ref": "refs/heads/main2"}, "the branch"},
		{claims{"ref": "refs/tags/main", "ref_type": "tag"}, "is not a branch"},
		{claims{"ref": "refs/pull/1/merge", "head_ref": "main", "event_name": "pull_request"}, "is not a branch"},
		{claims{"event_name": "pull_request_target"}, "not a branch job"},
		{claims{"event_name": "workflow_run"}, "not a branch job"},
	}...) {
		r.judges(job(ci.GitHub(c.but)), c.words)
	}
}

func TestGitLabJobs(t *testing.T) {
	t.Parallel()
	r, ci := withCI(t, kindGitLab)
	for _, c := range append(r.tokenCases(), []tokenCase{
		{claims{"project_path": "acme/forks/shop"}, "repository"},
		{claims{"namespace_id": "1"}, "owner"},
		{claims{"ref": "wip", "ref_path": "refs/heads/wip"}, "the branch"},
		{claims{"ref_path": "refs/tags/main", "ref_type": "tag"}, "is not a branch"},
		{claims{"pipeline_source": "merge_request_event"}, "not a branch job"},
		{claims{"pipeline_source": "parent_pipeline"}, "accepted events are push, web, schedule, api"},
	}...) {
		r.judges(job(ci.GitLab(c.but)), c.words)
	}
	subgroups := &CI{Name: kindGitLab, Issuer: ci.URL, Audience: signintest.Audience, OwnerIDs: []string{"4711", "4712"}, Repositories: []string{"acme/web/*"}, Branches: []string{"main"}}
	r.Believe(Trust{CI: []CI{*must(subgroups, subgroups.Finish(""))}, TTL: DefaultTTL, MaxAge: DefaultMaxAge})
	for id, words := range map[string]string{"4712": "", "4713": "owner_ids", "": "owner_ids"} {
		r.judges(job(ci.GitLab(claims{"project_path": "acme/web/shop", "namespace_id": id})), words)
	}
}

func TestStolenJobToken(t *testing.T) {
	t.Parallel()
	r, ci := withCI(t, kindGitHub)
	revoked, other := job(ci.GitHub(nil)), job(ci.GitHub(nil))
	r.ended[r.open(revoked).ID] = true
	r.judges(revoked, "was revoked")
	s := r.open(other)
	r.ahead = 6 * time.Minute
	r.knows(s.Secret, "expired")
	r.judges(other, "expired")
}
