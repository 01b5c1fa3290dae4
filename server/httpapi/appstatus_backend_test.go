package httpapi

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func (b *backend) AppStatuses(context.Context, string) (*starling.AppStatusList, error) {
	out := &starling.AppStatusList{Apps: []starling.AppStatus{}, Unheard: []string{}}
	for _, a := range b.Apps() {
		out.Apps = append(out.Apps, starling.AppStatus{Name: a.Name, Home: a.Home, Condition: starling.ConditionUndeployed, Regions: []starling.AppRegion{}})
	}
	return out, nil
}

func (b *backend) RecentStatuses(ctx context.Context) (*starling.AppStatusList, error) {
	return b.AppStatuses(ctx, "")
}

func (b *backend) Repository(ctx context.Context, _, ref string) (*starling.Repository, error) {
	return new(starling.Repository{Ref: ref, Commits: b.Commits(ctx, nil)}.Plain()), nil
}

func (b *backend) PlannedCommits(context.Context, *starling.Plan) *starling.CommitLog { return nil }

func (b *backend) Commits(context.Context, []string) []starling.Commit {
	return []starling.Commit{{SHA: sha, Author: "Ada", Subject: "Say hello"}}
}
