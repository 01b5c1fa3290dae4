package starling

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Admit validates a spec that a user submits. Unlike Validate, it also normalizes the source and rejects settings that
// can never work. It is not applied to stored specs.
func (a *App) Admit() error {
	a.Source.Git, a.Source.Branch = strings.TrimSpace(a.Source.Git), a.Source.BranchName()
	return cmp.Or(a.Validate(), a.Deploy.CheckAddresses(), a.Source.checkUsable(), a.Deploy.checkTimes())
}

// BranchName returns main for both main and refs/heads/main.
func (s SourceSpec) BranchName() string {
	return strings.TrimPrefix(strings.TrimSpace(s.Branch), "refs/heads/")
}

func (s SourceSpec) checkUsable() error {
	scheme, _, isURL := strings.Cut(strings.ToLower(s.Git), "://")
	switch {
	case isURL && slices.Contains([]string{"http", "ftp", "ftps"}, scheme):
		return Invalidf("source.git", "workers do not fetch over %s://: use https:// or ssh://", scheme)
	case s.Branch == "":
	case strings.HasPrefix(s.Branch, "refs/") || CheckRef(s.Branch) != nil:
		return Invalidf("source.branch", "%.80q is not a branch name: use one such as main or release/2; tags and patterns do not trigger deployments", s.Branch)
	}
	return nil
}

func (d *DeploySpec) checkTimes() error {
	if err := d.Health.checkTimes(d.Deadline); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(d.Processes)) {
		if err := d.Processes[name].Health.checkTimes(d.Deadline); err != nil {
			return inProcess(name, err)
		}
	}
	for i, f := range d.Strategy.Freeze {
		if f.From == f.To {
			return Invalidf(fmt.Sprintf("deploy.strategy.freeze[%d].to", i), `%.40s is the same as from: set a different end time; for whole days, use "00:00" to "24:00"`, f.To)
		}
	}
	return nil
}

func (h *Health) checkTimes(deployment Duration) error {
	const field = "deploy.health.healthy_after"
	switch {
	case h == nil:
	case h.HealthyAfter >= h.Deadline:
		return Invalidf(field, "%s must be less than the health check's deadline (%s), or no release can become healthy: lower it, or raise deadline", h.HealthyAfter, h.Deadline)
	case h.HealthyAfter >= deployment:
		return Invalidf(field, "%s must be less than deploy.deadline (%s), or no deployment can succeed: lower it, or raise deploy.deadline", h.HealthyAfter, deployment)
	}
	return nil
}
