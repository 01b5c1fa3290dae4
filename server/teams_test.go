package server_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/httpapi"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/archive"
)

// teams is a region in which the apps of teams pay and bank are private. Each team has a token of its name.
type teams struct {
	*servertest.Bench
	api    http.Handler
	tokens map[string]string
}

func newTeams(t *testing.T, region string) *teams {
	b := &teams{Bench: servertest.NewBench(t, region, nil, servertest.Node(region, "w1", starling.RoleWorker)), tokens: map[string]string{}}
	b.Look(b.Elect())
	b.api = httpapi.New(httpapi.Config{Services: b.Server.Services(), ACLEnabled: true})
	var rules []starling.Rule
	for _, team := range []string{"pay", "bank", "shop"} {
		labels := map[string]string{"team": team}
		rules = append(rules, starling.Rule{Name: team, Groups: []string{team}, Private: team != "shop", Role: starling.ACLDeployer, Labels: labels})
		k, err := b.Server.Access.CreateToken(t.Context(), "ann", starling.NewToken{Name: team, Role: starling.ACLApprover, Grant: &starling.Grant{Labels: labels}})
		b.check(err)
		b.tokens[team] = k.Secret
	}
	b.Must(raftfsm.TypeRulesApply, raftfsm.RulesApply{Rules: rules})
	return b
}

func (b *teams) check(err error) {
	b.T.Helper()
	if err != nil {
		b.T.Fatal(err)
	}
}

func (b *teams) app(name, team string) {
	b.Clock.Advance(time.Second)
	b.App(name, func(a *starling.App) {
		a.Labels, a.Source.Branch, a.Deploy.Env = map[string]string{"team": team}, "main", map[string]string{"RATE": "rate-of-" + team}
	})
}

func (b *teams) ask(team, method, path, body string) (int, string) {
	ctx, cancel := context.WithTimeout(b.T.Context(), time.Second) // ends event streams
	defer cancel()
	req, w := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(body)), httptest.NewRecorder()
	req.Header.Set("Authorization", "Bearer "+b.tokens[team])
	b.api.ServeHTTP(w, req)
	return w.Code, w.Body.String()
}

// readers checks which teams find a text in the response to a path.
func (b *teams) readers(path, text, want string) {
	b.T.Helper()
	for team := range b.tokens {
		if code, body := b.ask(team, http.MethodGet, path, ""); (code == http.StatusOK && strings.Contains(body, text)) != strings.Contains(want, team) {
			b.T.Errorf("%s in %s is for %q, but %s gets %d %.100s", text, path, want, team, code, body)
		}
	}
}

func (b *teams) cancel(id string) {
	b.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: id, Phase: starling.PhaseCancelled})
}

func (b *teams) archive() {
	p, err := archive.Pack(b.Config.Region, b.FSM.View().Deployments(starling.DeploymentFilter{}))
	b.check(err)
	b.Must(raftfsm.TypeHistoryArchive, p)
}

func (b *teams) webhook(app string) (push func(by string) *starling.PushOutcome) {
	hook, err := b.Server.Pushes.CreateWebhook(b.T.Context(), "ann", starling.NewWebhook{Name: "gl", Kind: starling.WebhookGitLab, Apps: []string{app}})
	b.check(err)
	return func(by string) *starling.PushOutcome {
		h := http.Header{"X-Gitlab-Event": {"Push Hook"}, "X-Gitlab-Token": {hook.Secret}}
		body := fmt.Appendf(nil, `{"ref":"refs/heads/main","after":%q,"user_username":%q,"project":{"git_http_url":"https://git.example/%s"}}`, teamCommit, by, app)
		out, err := b.Server.Pushes.ReceivePush(b.T.Context(), "gl", h, body)
		b.check(err)
		return out
	}
}

func (b *teams) build() *starling.Deployment {
	worker := servertest.ClientOf(b.Server, servertest.Node("us", "w1", starling.RoleWorker))
	job, err := worker.Lease(b.T.Context(), rpc.LeaseRequest{Refs: true})
	if err != nil || job == nil || len(job.Built) > 0 {
		b.T.Fatalf("want a job without earlier builds, got %+v, %v", job, err)
	}
	b.check(servertest.Complete(b.T, b.Bench, worker, job, teamCommit))
	return b.Deployment(job.Deployment)
}

const teamCommit = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"

func TestDeletedAppKeepsItsPermissions(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := newTeams(t, "us")
		b.app("web", "shop")
		push := b.webhook("web")
		push("ann")
		d := b.build()
		b.cancel(d.ID)
		b.app("web", "pay") // the last labels count
		b.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "deletion", App: "web", Order: starling.OrderDelete})
		recreate := func() {
			b.app("web", "shop")
			b.cancel(b.Submit("new", "web", b.Artifact("new")).ID)
		}
		for _, step := range []func(){func() {}, recreate, b.archive} {
			step()
			for _, path := range []string{"deployments", "deployments/" + d.ID, "deployments/" + d.ID + "/provenance", "apps/web/history", "events?after=0"} {
				b.readers("/v1/"+path, d.ID, "pay")
			}
			b.readers("/v1/apps/web/history", "rate-of-pay", "pay")
			b.readers("/v1/apps/web/diff?to=deletion&from="+d.ID, "rate-of-pay", "pay")
			b.readers("/v1/artifacts", d.Artifact.String(), "pay")
			b.readers("/v1/artifacts", "claims", "")
		}
		b.Must(raftfsm.TypeHistoryDrop, raftfsm.HistoryDrop{Home: "us", Through: 1 << 30})
		b.readers("/v1/artifacts", d.Artifact.String(), "pay")
		if out := push("ann"); len(out.Deployments) > 0 {
			t.Error("the old webhook deploys the new app")
		}
		_, _, err := b.Server.Deploy.Enqueue(t.Context(), "shop", raftfsm.Submit{App: "web", SHA: teamCommit})
		b.check(err)
		b.build()
	})
}

func TestArtifactPermissionsConvergeAcrossRegions(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		us, eu, ap := newTeams(t, "us"), newTeams(t, "eu"), newTeams(t, "ap")
		mirror := func(from, to *teams) bool {
			seen := to.FSM.View().MirrorIndex(from.Config.Region)
			batch := from.FSM.View().ChangedSince(from.Config.Region, seen)
			if batch.Index > seen {
				to.Must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: batch})
			}
			return batch.Index > seen
		}
		digest := starling.DigestOf([]byte("content"))
		path := "/v1/artifacts/" + digest.String()
		converge := func(readers string) {
			t.Helper()
			for round := range 3 {
				for _, p := range [][2]*teams{{us, ap}, {eu, ap}, {us, eu}, {eu, us}, {ap, us}, {ap, eu}} {
					if mirror(p[0], p[1]) && round == 2 {
						t.Fatal("the regions keep sending changes")
					}
				}
			}
			for _, b := range []*teams{us, eu, ap} {
				b.readers(path, digest.String(), readers)
			}
		}
		eu.Must(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{Digest: digest}})
		mirror(eu, us)
		us.app("ledger", "pay")
		us.cancel(us.Submit("d1", "ledger", digest).ID)
		us.archive() // before any region has copied the deployment
		converge("pay")

		ap.app("vault", "bank")
		if code, body := ap.ask("bank", http.MethodPost, "/v1/deployments", fmt.Sprintf(`{"app":"vault","artifact":%q}`, digest)); code != http.StatusForbidden {
			t.Errorf("a digest alone gives %d %.100s", code, body)
		}
		ap.Must(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{Digest: digest, App: "vault"}})
		converge("pay bank")
	})
}

func TestArtifactWithoutAnAppIsOnlyForItsPusher(t *testing.T) {
	b := newTeams(t, "us")
	b.app("cart", "shop")
	b.app("ledger", "pay")
	pusher, err := b.Server.Access.Authenticate(b.tokens["pay"])
	b.check(err)
	digest := starling.DigestOf([]byte("content"))
	b.Must(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{
		Digest: digest, Claims: &starling.Claims{Uploaders: []starling.Uploader{{Caller: pusher.ID}}},
	}})
	b.readers("/v1/artifacts", digest.String(), "pay")
	b.readers("/v1/artifacts/"+digest.String(), digest.String(), "pay")

	code, body := b.ask("shop", http.MethodPost, "/v1/deployments", fmt.Sprintf(`{"app":"cart","artifact":%q}`, digest))
	if code != http.StatusForbidden || !strings.Contains(body, "pushed without --app") {
		t.Errorf("another team deploys it: %d %.300s", code, body)
	}
}

func TestPusherIsExcludedWhereverTheCodeGoes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := newTeams(t, "us")
		for i, name := range []string{"staging", "production"} {
			b.App("web-"+name, func(a *starling.App) {
				a.Labels, a.Source.Branch = map[string]string{"team": "pay"}, "main"
				if a.Environment = (&starling.Environment{Family: "web", Name: name, Order: i + 1}); i > 0 {
					a.Deploy.Strategy.Approval, a.Deploy.Strategy.Approvers = true, &starling.Approvers{Count: 1, ExcludePusher: true}
				}
			})
		}
		b.webhook("web-staging")("pay")
		pushed := b.build()
		b.cancel(pushed.ID)
		b.archive()
		for _, sub := range []raftfsm.Submit{{Ref: "main"}, {SHA: teamCommit}, {Artifact: pushed.Artifact}, {SHA: strings.Repeat("b", 40)}} {
			sub.App = "web-production"
			d, _, err := b.Server.Deploy.Enqueue(t.Context(), "ci", sub)
			b.check(err)
			if sub.Ref != "" {
				d = b.build()
			}
			if _, body := b.ask("pay", http.MethodPost, "/v1/deployments/"+d.ID+"/approve", "{}"); strings.Contains(body, "pushed the commit") != (d.SHA == teamCommit) {
				t.Errorf("commit %s: %s", d.SHA, body)
			}
			b.cancel(d.ID)
		}
	})
}

func TestOnlyItsTeamJoinsAPrivateFamily(t *testing.T) {
	b := newTeams(t, "us")
	put := func(team, environment string) int {
		code, _ := b.ask(team, http.MethodPut, "/v1/apps/web-"+environment,
			fmt.Sprintf(`{"labels":{"team":%q},"environment":{"family":"web","name":%q,"order":1}}`, team, environment))
		return code
	}
	if first, other, own := put("pay", "live"), put("shop", "staging"), put("pay", "staging"); first >= 300 || other != http.StatusForbidden || own >= 300 {
		t.Errorf("pay gets %d, shop %d, and then pay %d", first, other, own)
	}
}

func TestNameOfADeletedPrivateAppIsFree(t *testing.T) {
	b := newTeams(t, "us")
	b.app("web", "pay")
	b.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "deletion", App: "web", Order: starling.OrderDelete})
	for _, path := range []string{"/v1/apps/web", "/v1/apps/web/environments"} { // `app apply` reads both
		if code, body := b.ask("shop", http.MethodGet, path, ""); code != http.StatusNotFound {
			t.Errorf("%s: %d %s", path, code, body)
		}
	}
}

func TestQuotaKeepsWhatAnotherAppHasPushedToo(t *testing.T) {
	b := newTeams(t, "us")
	b.app("ledger", "pay")
	b.app("cart", "shop")
	for _, push := range [][2]string{{"ledger", "old"}, {"ledger", "shared"}, {"cart", "shared"}, {"ledger", "new"}} {
		b.Must(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{App: push[0], Digest: starling.DigestOf([]byte(push[1]))}})
	}
	r, err := b.Server.Deploy.Retention("ledger", &starling.Quota{Artifacts: 1})
	b.check(err)
	if len(r.Artifacts) != 1 || r.Artifacts[0].Digest != starling.DigestOf([]byte("old")) {
		t.Errorf("the quota deletes %d artifacts", len(r.Artifacts))
	}
}
