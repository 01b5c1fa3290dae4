package deploy

import (
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/archive"
)

// reusedElsewhere rejects an idempotency key that another app's deployment has used. It cannot detect a use in
// another region that has not been mirrored yet.
func (s *Service) reusedElsewhere(v raftfsm.View, sub *raftfsm.Submit) error {
	if sub.IdempotencyKey == "" {
		return nil
	}
	l, ok := v.SubmittedElsewhere(sub.App, sub.IdempotencyKey)
	if !ok {
		return nil
	}
	ds, err := archive.Records([]raftfsm.Listed{l})
	if err != nil || ds[0].IdempotencyKey != sub.IdempotencyKey {
		return nil // only the hash is known to match; retries for the key's own app still enforce it
	}
	return &starling.ReusedKeyError{Deployment: ds[0].ID, Had: "app " + ds[0].App, Asked: "a deployment of app " + sub.App}
}

// reused rejects a submission that has the idempotency key of d but different content. It ignores the priority and
// the actor, which do not affect what is deployed.
func (s *Service) reused(v raftfsm.View, d *starling.Deployment, sub *raftfsm.Submit) error {
	e := &starling.ReusedKeyError{Deployment: d.ID}
	switch {
	case describeKind(sub.BuildOnly) != describeKind(d.BuildOnly):
		e.Had, e.Asked = describeKind(d.BuildOnly), describeKind(sub.BuildOnly)
	case sub.Order != d.Order:
		e.Had, e.Asked = describeOrder(d.Order, DescribeSource(d)), describeOrder(sub.Order, describeSubmission(sub))
	case sub.Order != "":
		return nil
	case sub.Rollback && d.RollbackOf == "":
		e.Had, e.Asked = DescribeSource(d), "a rollback"
	case !sub.Rollback && d.RollbackOf != "":
		e.Had, e.Asked = "a rollback", describeSubmission(sub)
	case sub.SkipHooks && (d.Spec.Deploy.Hooks.Once() || len(d.Spec.Deploy.Hooks.Pre)+len(d.Spec.Deploy.Hooks.Post) > 0):
		e.Had, e.Asked = "a rollback with hooks", "one without"
	case sub.Rebuild && d.CacheHit:
		e.Had, e.Asked = "one that reused a build", "a rebuild"
	case sub.Rollback && sub.AtOnce && !d.AtOnce && d.Spec.Deploy.DelaysStops():
		e.Had, e.Asked = "a gradual rollback", "one of all machines at once"
	case sub.Rollback:
		before, ok := s.replica.FindDeployment(v, d.RollbackOf)
		if sub.RollbackTo == 0 || !ok || before.Generation.Sequence == sub.RollbackTo {
			return nil
		}
		e.Had, e.Asked = fmt.Sprintf("a rollback to release %d", before.Generation.Number()), fmt.Sprintf("one to release %d", starling.Generation{Sequence: sub.RollbackTo}.Number())
	case sub.PromoteFrom != "" && (d.Promotion == nil || d.Promotion.Environment != sub.PromoteFrom):
		e.Had, e.Asked = DescribeSource(d), "a promotion from "+sub.PromoteFrom
	case sub.Image != d.Image, sub.SHA != "" && sub.SHA != d.SHA && sub.SHA != d.Ref, sub.Ref != "" && sub.Ref != d.Ref, !sub.Artifact.IsZero() && sub.Artifact != d.Artifact:
		e.Had, e.Asked = DescribeSource(d), describeSubmission(sub)
	case sub.SkipUnreachable && !d.SkipUnreachable:
		e.Had, e.Asked = "one that waits for unreachable regions", "one that skips them"
	case sub.IgnoreMetrics != "" && d.IgnoreMetrics == nil:
		e.Had, e.Asked = "one that checks its metrics", "one that ignores them"
	case sub.IgnoreFreeze && d.IgnoreFreeze == nil:
		e.Had, e.Asked = "one that respects freezes", "one that ignores them"
	default:
		return nil
	}
	return e
}

// describeOrder describes a deployment by its order or, if it has none, by its source.
func describeOrder(o starling.Order, brings string) string {
	if o != "" {
		return "a " + string(o)
	}
	return brings
}

// DescribeSource describes a deployment's image, ref, commit or artifact.
func DescribeSource(d *starling.Deployment) string {
	switch {
	case d.Image != "":
		return "image " + d.Image
	case d.Ref != "":
		return d.Ref
	case d.SHA != "":
		return "commit " + d.SHA
	}
	return "artifact " + d.Artifact.String()
}

func describeSubmission(sub *raftfsm.Submit) string {
	switch {
	case sub.Image != "":
		return "a deployment of image " + sub.Image
	case sub.Ref != "":
		return "a deployment of " + sub.Ref
	case sub.SHA != "":
		return "a deployment of commit " + sub.SHA
	case sub.PromoteFrom != "" && sub.Artifact.IsZero():
		return "a promotion from " + sub.PromoteFrom
	}
	return "a deployment of artifact " + sub.Artifact.String()
}
