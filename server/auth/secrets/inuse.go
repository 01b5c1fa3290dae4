package secrets

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// checkUnused returns ErrConflict if a machine reports an earlier release that needs a secret to start again, as in a
// held region or when it is cordoned. The state machine checks the current release.
func (s *Service) checkUnused(ctx context.Context, app, name string) error {
	uses := map[string]bool{}
	v := s.replica.View()
	for _, rel := range v.Releases(app) {
		if rel.Deploy.SecretVersions[name] != 0 {
			uses[rel.Deployment] = true
		}
	}
	for _, d := range v.Deployments(starling.DeploymentFilter{App: app}) { // a restart has no release
		if d.Spec.Deploy.SecretVersions[name] != 0 {
			uses[d.ID] = true
		}
	}
	if len(uses) == 0 {
		return nil
	}
	list, err := s.cfg.Statuses(ctx, app)
	if err != nil {
		return err
	}
	for _, st := range list.Apps {
		for _, r := range st.Census.Regions {
			for _, g := range r.Others {
				if uses[g.Deployment] {
					return starling.Advise(fmt.Errorf("%w: machines in %s still run deployment %s of app %s, which uses the secret %s", starling.ErrConflict, r.Name, g.Deployment, app, name),
						"`starling status %s` says why they have not switched", app)
				}
			}
		}
	}
	return nil
}

// missingValues lists the secrets that running releases use and the state lacks, as when a goal comes from a feed.
func missingValues(v raftfsm.View) (out []starling.RestoreChange) {
	for _, g := range v.Goals() {
		if g.Home != v.Region() || g.Deleted {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(g.Deploy.SecretVersions)) {
			if _, ok := v.Secret(g.App, name, g.Deploy.SecretVersions[name]); !ok && len(out) < starling.MaxRestoreChanges {
				out = append(out, starling.RestoreChange{
					Effect: starling.RestoreUnknown, Kind: "secret", Name: g.App + "/" + name,
					Detail: "the running release uses a value that is newer than the snapshot: unless another region has it, the app stays down after a reboot until you set it and deploy again",
				})
			}
		}
	}
	return out
}
