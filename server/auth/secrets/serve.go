package secrets

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/singleflight"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/seal"
	"github.com/starlingdeploy/starling/server/routing/route"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// maxRemoteCacheBytes bounds a server's in-memory cache of secrets from other regions.
const maxRemoteCacheBytes = 32 << 20

// Codec decodes machines' requests for secrets and encodes the responses, using this server's certificate; see cell.AskSecrets.
type Codec interface {
	// OpenAsk verifies a request and returns its sender and content. ErrForbidden means that the sender is not a machine
	// of this region.
	OpenAsk(ask rpc.SignedText) (machine starling.Identity, want rpc.SecretsAsk, err error)
	Tell(machine string, want *rpc.SecretsAsk, values rpc.SecretValues) (rpc.SignedText, error)
}

// serveSecrets sends a machine the secrets of a release that it must run or may revert to. Any server can handle it:
// nothing is proposed, and secrets from another home region are fetched once and cached.
func (s *Service) serveSecrets(ctx context.Context, _ *rpcapi.Caller, ask rpc.SignedText) (rpc.SignedText, error) {
	if s.cfg.Codec == nil {
		return rpc.SignedText{}, fmt.Errorf("server %s cannot serve secrets: %w", s.replica.Name, starling.ErrUnavailable)
	}
	id, want, err := s.cfg.Codec.OpenAsk(ask)
	if errors.Is(err, starling.ErrForbidden) { // this server's clock may be wrong, or the machine may renew its certificate
		return rpc.SignedText{}, rpc.Unavailable(err)
	}
	if err != nil {
		return rpc.SignedText{}, err
	}
	machine := id.Name
	entitled := func(v raftfsm.View) bool {
		m, ok := v.Machine(machine)
		return ok && !v.Superseded(id) && !replaced(v, m, ask.Chain) && mayRead(v, s.replica.Region, machine, &want.SecretVersions)
	}
	if v := s.replica.View(); !entitled(v) && !s.replica.WaitView(ctx, route.MirrorWait, entitled) { // the machine may have newer state than this server
		if _, known := s.replica.View().Machine(machine); !known { // a removed machine registers again
			return rpc.SignedText{}, fmt.Errorf("machine %s is not registered: %w", machine, starling.ErrUnavailable)
		}
		if s.replica.CaughtUp != nil && !s.replica.CaughtUp() {
			return rpc.SignedText{}, fmt.Errorf("server %s has not applied its log yet: %w", s.replica.Name, starling.ErrUnavailable)
		}
		return rpc.SignedText{}, fmt.Errorf("machine %s runs no release of app %.80q with these secrets: %w", machine, want.App, starling.ErrForbidden)
	}
	values, err := s.Values(ctx, &want.SecretVersions)
	if err != nil {
		return rpc.SignedText{}, retryableIfOtherKey(err)
	}
	return s.cfg.Codec.Tell(machine, &want, values)
}

// replaced reports whether m has enrolled with another key since a verified certificate was issued for its name.
func replaced(v raftfsm.View, m *starling.Machine, chain [][]byte) bool {
	if len(chain) == 0 {
		return false
	}
	leaf, err := x509.ParseCertificate(chain[0])
	if err != nil {
		return true
	}
	key, _ := leaf.PublicKey.(ed25519.PublicKey)
	digest := pki.KeyDigest(key)
	return v.Replaced(m.Name, digest) || !m.Key.IsZero() && digest != m.Key && leaf.NotBefore.Add(pki.ClockSlack).Before(m.EnrolledAt)
}

// mayRead reports whether a machine is entitled to all requested secret versions. They must belong to the goal, to
// the previous release, which the machine runs until its wave, or to an older release that it may still run. A
// machine that is no longer a target cannot read the secrets of releases that it once ran.
func mayRead(v raftfsm.View, region, name string, want *rpc.SecretVersions) bool {
	m, ok := v.Machine(name)
	if !ok || m.Standing == starling.StandingRevoked {
		return false
	}
	node := &starling.Node{Name: m.Name, Region: region, Zone: m.Zone, Rack: m.Rack, Tags: m.Tags}
	target := func(d *starling.DeploySpec) bool {
		sel, err := starling.StoredSelector(d.Placement())
		return err == nil && sel.Matches(node)
	}
	g, ok := v.Goal(want.App)
	now := ok && !g.Artifact.IsZero() && target(&g.Deploy)
	if now && usesVersions(&g.Deploy, want) {
		return true
	}
	for i, rel := range v.Releases(want.App) {
		if usesVersions(&rel.Deploy, want) && target(&rel.Deploy) && (now || i == 0) {
			return true
		}
	}
	return false
}

// usesVersions reports whether a release runs with all of these values.
func usesVersions(d *starling.DeploySpec, want *rpc.SecretVersions) bool {
	for name, version := range want.Versions {
		if version == 0 || d.SecretVersions[name] != version {
			return false
		}
	}
	return true
}

// Values decrypts secrets locally, or fetches them from the app's home region.
func (s *Service) Values(ctx context.Context, want *rpc.SecretVersions) (rpc.SecretValues, error) {
	app, ok := s.replica.View().App(want.App)
	switch {
	case !ok:
		return nil, fmt.Errorf("app %.80q: %w", want.App, starling.ErrNotFound)
	case app.Home == s.replica.Region:
		return s.Open(want)
	}
	want = &rpc.SecretVersions{App: want.App, AppID: app.ID, Versions: want.Versions}
	key := &rpc.SecretVersions{App: app.Name + "/" + app.ID, Versions: want.Versions} // another app of the name may have had these versions
	if known := s.remote.get(key); known != nil {
		return known, nil
	}
	if values, err := s.Open(want); err == nil { // the regions share their seal key
		return values, nil
	}
	// Machines that need the same versions share one request, which outlives the cancellation of any of them.
	got, err, _ := s.remote.asking.Do(fmt.Sprint(key.App, want.Versions), func() (any, error) {
		values, err := route.Call(context.WithoutCancel(ctx), s.replica.Router, app.Home, rpc.RouteSecretValues, *want)
		if err == nil {
			s.remote.keep(key, values)
		}
		return values, err
	})
	if err != nil {
		return nil, fmt.Errorf("secrets of app %s, homed in region %s: %w", want.App, app.Home, err)
	}
	return got.(rpc.SecretValues), nil
}

// retryableIfOtherKey makes the client retry on another server, which may have a key that this one lacks.
func retryableIfOtherKey(err error) error {
	if errors.Is(err, seal.ErrOtherKey) {
		return fmt.Errorf("%w: %w", starling.ErrUnavailable, err)
	}
	return err
}

// Open decrypts secrets stored in this region. It returns ErrConflict if a version no longer exists, and
// seal.ErrOtherKey if this server lacks its key.
func (s *Service) Open(want *rpc.SecretVersions) (rpc.SecretValues, error) {
	v := s.replica.View()
	if app, ok := v.App(want.App); ok && want.AppID != "" && app.ID != "" && app.ID != want.AppID {
		return nil, fmt.Errorf("%w: region %s has another app named %s", starling.ErrConflict, s.replica.Region, want.App)
	}
	out := rpc.SecretValues{}
	var sealed []string // secrets whose keys this server lacks
	from := ""
	for _, name := range slices.Sorted(maps.Keys(want.Versions)) {
		secret, ok := v.Secret(want.App, name, want.Versions[name])
		if !ok {
			return nil, fmt.Errorf("%w: the value of secret %.80q of app %s that the release was deployed with no longer exists", starling.ErrConflict, name, want.App)
		}
		var value []byte
		switch _, err := s.replica.Sealer.OpenOf(secret.Region, Subject(want.App, name), secret.Sealed, &value); {
		case errors.Is(err, seal.ErrOtherKey):
			sealed, from = append(sealed, name), secret.Region
		case err != nil:
			return nil, fmt.Errorf("%w: set the secret again and deploy", err)
		}
		out[name] = value
	}
	if len(sealed) > 0 {
		return nil, fmt.Errorf("app %s has secrets that are %w: %s; set them again and deploy, or add the previous key of region %s to the seal_key_file of server %s",
			want.App, seal.ErrOtherKey, strings.Join(sealed, ", "), from, s.replica.Name)
	}
	return out, nil
}

// Newest returns the latest values of the named secrets for a worker. The app's home must be this region. Unavailable
// secrets are omitted; the worker then fails the job and names the secret.
func (s *Service) Newest(app string, names []string) rpc.SecretValues {
	out := rpc.SecretValues{}
	for _, name := range names {
		value, err := s.openNewest(app, []string{name})
		if err != nil {
			s.replica.Logger.Error("cannot unseal a secret for a worker", "app", app, "secret", name, "err", err)
		}
		maps.Copy(out, value)
	}
	return out
}

func (s *Service) openNewest(app string, names []string) (rpc.SecretValues, error) {
	want := rpc.SecretVersions{App: app, Versions: map[string]uint64{}}
	for _, secret := range s.replica.View().Secrets(app) {
		if slices.Contains(names, secret.Name) {
			want.Versions[secret.Name] = secret.Version
		}
	}
	return s.Open(&want)
}

// CheckSealed rejects an app whose secrets this server cannot decrypt, or that are invalid as environment variables.
// The state machine rejects missing secrets.
func (s *Service) CheckSealed(v raftfsm.View, name string) error {
	app, ok := v.App(name)
	if !ok {
		return nil
	}
	forWorkers := app.WorkerSecretNames()
	values, err := s.openNewest(name, slices.Concat(app.Deploy.SecretNames(), forWorkers))
	if err != nil {
		return fmt.Errorf("%w: %w", starling.ErrConflict, err)
	}
	for _, variable := range slices.Concat(app.Deploy.Secrets, forWorkers) {
		if bytes.IndexByte(values[variable], 0) >= 0 {
			return starling.Invalidf("deploy.secrets", "%s contains a zero byte, which is not valid in an environment variable: set it again, or list it in secret_files", variable)
		}
		if altered(app, variable, values[variable]) {
			return starling.Invalidf("deploy.secrets", notText, variable)
		}
	}
	return nil
}

// serveSecretValues returns secrets to another region's server, for the machines in that region.
func (s *Service) serveSecretValues(_ context.Context, _ *rpcapi.Caller, want rpc.SecretVersions) (rpc.SecretValues, error) {
	if len(want.Versions) > 2*starling.MaxSecretsPerApp {
		return nil, starling.Invalidf("versions", "%d secrets exceed the limit for a release", len(want.Versions))
	}
	values, err := s.Open(&want)
	if err != nil {
		return nil, retryableIfOtherKey(err)
	}
	return values, nil
}

// remoteCache holds the secrets of apps with another home region, in memory only. Local machines can thus get them
// while that region is unreachable.
type remoteCache struct {
	asking singleflight.Group

	mu    sync.Mutex
	known map[secretID][]byte
	bytes int
}

type secretID struct {
	app, name string
	version   uint64
}

// get returns all requested values, or nil if any is missing.
func (b *remoteCache) get(want *rpc.SecretVersions) rpc.SecretValues {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := rpc.SecretValues{}
	for name, version := range want.Versions {
		value, ok := b.known[secretID{want.App, name, version}]
		if !ok {
			return nil
		}
		out[name] = value
	}
	return out
}

func (b *remoteCache) keep(want *rpc.SecretVersions, values rpc.SecretValues) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.known == nil || b.bytes > maxRemoteCacheBytes {
		b.known, b.bytes = map[secretID][]byte{}, 0
	}
	for name, value := range values {
		b.known[secretID{want.App, name, want.Versions[name]}] = value
		b.bytes += len(value)
	}
}
