//go:build linux

package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhyOfAnAppSaysWhatRunsInEveryFormat(t *testing.T) {
	t.Setenv("TERM", "xterm")
	machine := func(name, tier string, alive bool, standing starling.Standing) starling.NodeStatus {
		return starling.NodeStatus{Name: name, Region: "eu", Tags: map[string]string{"tier": tier}, Alive: alive, Standing: standing}
	}
	condition := func(c starling.Condition) func(*starling.AppStatus) {
		return func(s *starling.AppStatus) {
			s.Condition, s.Regions, s.Census = c, nil, &starling.AppCensus{Deployment: "d-1"}
			if c == starling.ConditionStopped {
				s.Release.Order = starling.OrderStop
			}
		}
	}
	other := machine("db1", "db", true, starling.StandingActive)
	for name, c := range map[string]struct {
		change func(*starling.AppStatus)
		nodes  []starling.NodeStatus
		want   string
	}{
		"drained":      {condition(starling.ConditionDown), []starling.NodeStatus{other, machine("m1", "web", true, starling.StandingDraining)}, "that are drained (`starling node undrain NAME` returns one to service): eu/m1."},
		"dead":         {condition(starling.ConditionDown), []starling.NodeStatus{other, machine("m1", "web", false, starling.StandingActive)}, "that are dead: eu/m1."},
		"no match":     {condition(starling.ConditionDown), []starling.NodeStatus{other}, "No machine matches its targets, `tier == web`."},
		"not listed":   {condition(starling.ConditionDown), nil, "could not be listed: eu."},
		"stopped":      {condition(starling.ConditionStopped), nil, "because token:ci stopped the app (d-1). `starling app start shop` starts it."},
		"no success":   {condition(starling.ConditionUndeployed), nil, "Nothing runs, because no deployment has succeeded."},
		"one is ahead": {func(s *starling.AppStatus) { s.Next = &starling.DeploymentBrief{ID: "d-2"} }, nil, "6 of 6 machines run commit " + newCommit[:12] + " (d-1)."},
		"pruned":       {func(s *starling.AppStatus) { s.Release.ID, s.Census.Deployment = "d-0", "d-0" }, nil, " (d-0)."},
	} {
		t.Run(name, func(t *testing.T) {
			app, d := healthyApp(), record(starling.PhaseSucceeded)
			c.change(&app)
			d.Spec.Deploy.Targets = "tier == web"
			s := &commandScreen{command: "why shop", responses: responses{
				"status/apps": statuses(app), "deployments": []*starling.Deployment{d}, "deployments/d-1": d, "regions": []starling.RegionStatus{{Name: "eu"}},
				"deployments/d-1/why": explanation(starling.PhaseSucceeded), "deployments/d-2/why": explanation(starling.PhaseQueued),
			}}
			if c.nodes != nil {
				s.responses["nodes"] = c.nodes
			}
			var piped, asJSON, errs strings.Builder
			if code := s.run(t, &piped, &errs); code != 0 {
				t.Fatalf("exit %d: %s", code, &errs)
			}
			terminal := s.onTerminal(t, 0)
			s.command += " --json"
			s.run(t, &asJSON, &errs)
			var doc struct {
				Deployment string
				Summary    []string
				Status     starling.AppStatus
			}
			if err := json.Unmarshal([]byte(asJSON.String()), &doc); err != nil || doc.Status.Condition != app.Condition || doc.Deployment == "" != (name == "pruned") {
				t.Errorf("%v: %s", err, &asJSON)
			}
			for _, text := range []string{piped.String(), terminal, strings.Join(doc.Summary, "\n")} {
				if !strings.Contains(text, c.want) || strings.Contains(text, "db1") {
					t.Errorf("want %q in\n%s", c.want, text)
				}
			}
		})
	}
}

// A server waits for other regions before it answers that a deployment does not exist.
func TestWhyOfAnAppSearchesForNoDeploymentOfThatName(t *testing.T) {
	s := &commandScreen{command: "why shop", responses: responses{
		"status/apps": statuses(healthyApp()), "deployments": []*starling.Deployment{record(starling.PhaseSucceeded)},
		"deployments/d-1/why": explanation(starling.PhaseSucceeded), "deployments/shop/why": &starling.Why{Deployment: "searched"},
	}}
	var out, errs strings.Builder
	if code := s.run(t, &out, &errs); code != 0 || strings.Contains(out.String(), "searched") || !strings.Contains(out.String(), "d-1") {
		t.Errorf("exit %d: %s%s", code, &out, &errs)
	}
}
