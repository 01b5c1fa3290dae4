package pushes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/webhook"
)

const (
	maxUnmatched   = 8 // repositories for each webhook
	maxReasonBytes = 400
)

// problems are the pushes that did not deploy. A leader begins with the failures that its predecessors have stored.
type problems struct {
	storing   sync.Mutex // held while failures are proposed
	mu        sync.Mutex
	failed    map[string]failedPush      // by app
	unmatched map[string][]unmatchedPush // by webhook, newest first
}

type failedPush struct {
	starling.FailedPush
	webhook string
}

type unmatchedPush struct {
	repo, text string
	known      bool // an app has the repository, so this is probably a topic branch
}

func (s *Service) problemsOf(t *replica.Term) *problems {
	return replica.Local(t, func() *problems {
		p := &problems{failed: map[string]failedPush{}, unmatched: map[string][]unmatchedPush{}}
		for _, hook := range s.replica.View().Webhooks() {
			for _, f := range hook.Failed {
				p.failed[f.App] = failedPush{f, hook.Name}
			}
		}
		return p
	})
}

// Lead keeps the stored failures up to date, as their apps are deployed or deleted.
func (s *Service) Lead(ctx context.Context, t *replica.Term) error {
	return t.RunAll(ctx, replica.Repeated("cannot store the pushes that have failed; retrying", s.storeFailures))
}

// storeFailures commits what has changed. The git host does not repeat a push, so the next leader could not observe it.
func (s *Service) storeFailures(ctx context.Context, t *replica.Term) error {
	p := s.problemsOf(t)
	p.storing.Lock()
	defer p.storing.Unlock()
	failed, byHook := s.failedPushes(), map[string][]starling.FailedPush{}
	for _, app := range slices.Sorted(maps.Keys(failed)) {
		if f := failed[app]; len(byHook[f.webhook]) < raftfsm.MaxFailedPushes {
			byHook[f.webhook] = append(byHook[f.webhook], f.FailedPush)
		}
	}
	for _, hook := range s.replica.View().Webhooks() {
		if s.replica.LeaderTerm() != t || slices.Equal(hook.Failed, byHook[hook.Name]) {
			continue
		}
		change := raftfsm.SinkProgress{FailedPushes: map[string][]starling.FailedPush{hook.Name: byHook[hook.Name]}}
		if _, err := s.replica.Propose(ctx, t.Actor(), raftfsm.TypeSinkProgress, change); err != nil {
			return err
		}
	}
	return nil
}

// withProblems calls f under the lock, if this server leads.
func (s *Service) withProblems(f func(p *problems, now time.Time)) {
	t := s.replica.LeaderTerm()
	if t == nil {
		return
	}
	p := s.problemsOf(t)
	p.mu.Lock()
	defer p.mu.Unlock()
	f(p, t.Now())
}

// Webhooks implements httpapi.Pushes.
func (s *Service) Webhooks() []*starling.Webhook {
	hooks := s.replica.View().Webhooks()
	for i, stored := range hooks {
		hook := *stored
		hook.Failed, hooks[i] = nil, &hook
		s.withProblems(func(p *problems, _ time.Time) {
			for _, u := range p.unmatched[hook.Name] {
				hook.Unmatched = append(hook.Unmatched, u.text)
			}
		})
	}
	return hooks
}

// recordMatch remembers whether a repository's latest push matched any app.
func (s *Service) recordMatch(hook string, push *webhook.Push, matched bool) {
	repo := starling.Clip(webhook.RepoName(cmp.Or(push.Repos...)), maxReasonBytes)
	known := matched || slices.ContainsFunc(s.replica.View().Apps(), func(app *starling.App) bool { return push.IsTo(app.Source.Git) })
	s.withProblems(func(p *problems, now time.Time) {
		list := slices.DeleteFunc(p.unmatched[hook], func(u unmatchedPush) bool { return u.repo == repo })
		if !matched {
			why := "no app has this source.git"
			if known {
				why = "no app that the webhook may deploy follows this branch"
			}
			text := fmt.Sprintf("%q, branch %.200q, at %s UTC: %s", repo, push.Branch, now.UTC().Format(time.DateTime), why)
			list = slices.Insert(list, 0, unmatchedPush{repo, text, known})
		}
		for i := len(list) - 1; i >= 0 && len(list) > maxUnmatched; i-- {
			if list[i].known {
				list = slices.Delete(list, i, i+1)
			}
		}
		p.unmatched[hook] = list[:min(len(list), maxUnmatched)]
	})
}

// recordResults remembers the apps for which a push was not submitted.
func (s *Service) recordResults(ctx context.Context, hook, sha string, apps []*starling.App, errs []error) {
	s.withProblems(func(p *problems, now time.Time) {
		for i, app := range apps {
			if delete(p.failed, app.Name); errs[i] != nil {
				p.failed[app.Name] = failedPush{starling.FailedPush{App: app.Name, SHA: sha, Reason: warningReason(errs[i]), At: now.UTC().Round(0)}, hook}
			}
		}
	})
	if t := s.replica.LeaderTerm(); t != nil {
		if err := s.storeFailures(ctx, t); err != nil {
			s.replica.Logger.Warn("cannot store the pushes that have failed; retrying", "err", err)
		}
	}
}

// warningReason describes an error to everybody who may inspect the app. A port conflict names another app, which may be private.
func warningReason(err error) string {
	if field, ok := errors.AsType[*starling.FieldError](err); ok && field.Field == "deploy.port" {
		return "another app uses its port"
	}
	return strings.ToValidUTF8(starling.Clip(err.Error(), maxReasonBytes), "?") // as it is read back
}

// onlyAppsFailed reports whether every error is due to an app or its home, rather than to the request or this server.
func (s *Service) onlyAppsFailed(apps []*starling.App, errs []error) bool {
	for i, err := range errs {
		if err == nil {
			continue
		}
		if errors.As(err, new(*starling.ReusedKeyError)) {
			return false
		}
		if apps[i].Home == s.replica.Region && rpc.ProblemOf(err).Status >= http.StatusInternalServerError {
			return false
		}
	}
	return true
}

// failedPushes returns the failures by app. It first forgets the apps that have since been deployed or deleted.
func (s *Service) failedPushes() (out map[string]failedPush) {
	s.withProblems(func(p *problems, _ time.Time) {
		v := s.replica.View()
		maps.DeleteFunc(p.failed, func(app string, f failedPush) bool {
			_, exists := v.App(app)
			return !exists || slices.ContainsFunc(v.Deployments(starling.DeploymentFilter{App: app, Limit: 1}), func(d *starling.Deployment) bool {
				return d.SHA == f.SHA || d.Order == "" && d.CreatedAt.After(f.At)
			})
		})
		out = maps.Clone(p.failed)
	})
	return out
}

// FailingApps counts the apps whose last push was not submitted, by webhook. Only the leader knows them.
func (s *Service) FailingApps() map[string]int {
	out := map[string]int{}
	for _, hook := range s.replica.View().Webhooks() {
		out[hook.Name] = 0
	}
	for _, f := range s.failedPushes() {
		out[f.webhook]++
	}
	return out
}

// Warnings names the apps whose last push was not submitted.
func (s *Service) Warnings() (out []starling.Warning) {
	failed := s.failedPushes()
	for _, app := range slices.Sorted(maps.Keys(failed)) {
		f := failed[app]
		out = append(out, starling.Warning{
			Kind: starling.WarningPush, Subject: app, Text: fmt.Sprintf("the last push did not deploy app %s: %s", app, f.Reason),
			Hint: fmt.Sprintf("fix the cause, then push again or run `starling deploy %s --sha %s`", app, f.SHA),
		})
	}
	return out
}
