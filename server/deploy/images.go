package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/privacy"
)

const (
	imageConfigWithin = 3 * time.Second // so that failed caches delay an answer only briefly
	maxMemoEntries    = 1024
	maxImageHops      = 64 // from a deployment to the one that imported its image

	notInspected = "the image's volumes and ports were not checked: "
)

// memo caches values that never change. The zero value is ready for use.
type memo[K comparable, V any] struct {
	mu  sync.Mutex
	all map[K]V
}

func (m *memo[K, V]) get(key K) (V, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	value, ok := m.all[key]
	return value, ok
}

func (m *memo[K, V]) put(key K, value V) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.all == nil || len(m.all) >= maxMemoEntries {
		m.all = map[K]V{}
	}
	m.all[key] = value
}

// WithImage implements httpapi.Deploy. Several tags and indexes can give the same artifact, so the release's own
// history takes precedence over the artifact's first import.
func (s *Service) WithImage(d *starling.Deployment) *starling.Deployment {
	if d.Image != "" || d.Spec.Deploy.Container == nil || d.Artifact.IsZero() {
		return d
	}
	v, from := s.replica.View(), d
	for hops := 0; from != nil && from.Image == "" && hops < maxImageHops; hops++ {
		from = s.describing(v, repeatedBy(v, from), from)
	}
	if a, ok := v.Artifact(d.Artifact); ok && a.Built != nil && (from == nil || from.Image == "") {
		from = s.describing(v, a.Built.Deployment, d)
	}
	if from == nil {
		return d
	}
	out := *d
	out.Image, out.ImageDigest = from.Image, from.ImageDigest
	return &out
}

// repeatedBy returns the ID of the deployment from which d has its artifact, or "".
func repeatedBy(v raftfsm.View, d *starling.Deployment) string {
	if d.Promotion != nil {
		return d.Promotion.Deployment
	}
	if id := cmp.Or(d.RollbackOf, d.Repeats); id != "" {
		return id
	}
	for _, rel := range v.Releases(d.App) {
		if rel.Artifact == d.Artifact && rel.Deployment != d.ID && (d.ID == "" || !rel.At.After(d.CreatedAt)) {
			return rel.Deployment
		}
	}
	return ""
}

// describing returns the deployment with an ID, for use in the description of d. It returns nil if that deployment is not
// retained, or is hidden from those who may read d.
func (s *Service) describing(v raftfsm.View, id string, d *starling.Deployment) *starling.Deployment {
	if id == "" {
		return nil
	}
	from, ok := v.Deployment(id)
	if !ok {
		from, ok = s.archived.get(id)
	}
	if !ok {
		if from, ok = s.replica.FindDeployment(v, id); ok {
			s.archived.put(id, from)
		}
	}
	if !ok || from.Artifact != d.Artifact || !privacy.MayDescribe(v, from, d) {
		return nil
	}
	return from
}

// Describe implements httpapi.Deploy.
func (s *Service) Describe(ctx context.Context, d *starling.Deployment) *starling.Deployment {
	v := s.replica.View()
	return withWarnings(s.WithImage(d), append(s.imageWarnings(ctx, v, d, nil), hotfixWarnings(v, d)...))
}

// imageWarnings compares d's spec with its image and with the previous release. Unless the image is given, it is read from d's artifact.
func (s *Service) imageWarnings(ctx context.Context, v raftfsm.View, d *starling.Deployment, image *starling.ImageInfo) (out []string) {
	if d.Order == starling.OrderStop || d.Order == starling.OrderDelete {
		return nil
	}
	var declared starling.ImageDeclarations
	switch {
	case d.Spec.Deploy.Container == nil:
	case image != nil:
		declared = image.ImageDeclarations
	case !d.Artifact.IsZero():
		var err error
		if declared, err = s.declarationsOf(ctx, d.Artifact); err != nil {
			out = []string{notInspected + starling.Clip(err.Error(), starling.MaxReasonBytes)}
		}
	}
	var previous *starling.Container
	if rel := previousRelease(v, d); rel != nil && rel.Deploy.Container != nil {
		previous = new(*rel.Deploy.Container)
		if previous.User == "" && len(previous.Volumes) > 0 {
			before, _ := s.declarationsOf(ctx, rel.Artifact) // an unknown user counts as changed
			previous.User = before.User
		}
	}
	return append(out, declared.Warnings(&d.Spec.Deploy, previous)...)
}

func (s *Service) declarationsOf(ctx context.Context, artifact starling.Digest) (starling.ImageDeclarations, error) {
	if declared, ok := s.declared.get(artifact); ok {
		return declared, nil
	}
	ctx, cancel := context.WithTimeout(ctx, imageConfigWithin)
	defer cancel()
	declared, err := s.cfg.Artifacts.ImageDeclarations(ctx, artifact)
	if err == nil {
		s.declared.put(artifact, declared)
	}
	return declared, err
}

// inspectPlanned resolves d's image, and sets d's artifact if that image is running already. It returns nil unless the applied
// app names the same repository and secret: a spec that nobody has applied must not direct workers or credentials.
func (s *Service) inspectPlanned(ctx context.Context, v raftfsm.View, d *starling.Deployment) (*starling.ImageInfo, error) {
	if err := d.Spec.CheckImage(d.Image); err != nil {
		return nil, err
	}
	applied, ok := v.App(d.App)
	if accepted := ok && applied.CheckImage(d.Image) == nil; !accepted || applied.Source.ImageSecret != d.Spec.Source.ImageSecret {
		return nil, nil
	}
	if e := applied.Environment; e.PromotionsOnly() {
		return nil, promotionsOnly(e)
	}
	info, err := s.cfg.InspectImage(ctx, applied, d.Image, d.Spec.Deploy.Architectures)
	if err != nil {
		return nil, fmt.Errorf("cannot inspect image %s: %w", d.Image, err)
	}
	d.ImageDigest = info.Digest
	if rel, ok := v.Release(d.App); ok && s.RunningImage(v, &d.Spec) == info.Digest {
		d.Artifact = rel.Artifact
	}
	return info, nil
}

// RunningImage returns the digest of the image that an app's release was imported from, for the architectures of spec, or zero.
func (s *Service) RunningImage(v raftfsm.View, spec *starling.App) starling.Digest {
	if rel, ok := v.Release(spec.Name); ok && slices.Equal(rel.Deploy.Architectures, spec.Deploy.Architectures) {
		if running, ok := s.replica.FindDeployment(v, rel.Deployment); ok {
			return s.WithImage(running).ImageDigest
		}
	}
	return starling.Digest{}
}

// planImage adds the image and its warnings to a plan.
func (s *Service) planImage(ctx context.Context, v raftfsm.View, d *starling.Deployment, p *starling.Plan) {
	described := s.WithImage(d)
	p.Image, p.ImageDigest = described.Image, described.ImageDigest
	p.Warnings = append(p.Warnings, s.imageWarnings(ctx, v, d, p.ImageInfo)...)
	switch {
	case !p.Container || !d.Artifact.IsZero() || p.ImageInfo != nil:
	case d.Image != "" && d.ID == "":
		p.Warnings = append(p.Warnings, notInspected+"a plan contacts the registry only with the applied source.image and image_secret; apply the app file first")
	case d.Image+d.SHA+d.Ref != "":
		p.Warnings = append(p.Warnings, notInspected+"it has not been built or imported yet")
	}
}
