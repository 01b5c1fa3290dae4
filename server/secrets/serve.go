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

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/route"
	"github.com/starlingdeploy/starling/server/rpcapi"
	"github.com/starlingdeploy/starling/server/seal"
)

// maxRemoteCacheBytes bounds the values of apps that are homed elsewhere which a server keeps in memory.
const maxRemoteCacheBytes = 32 << 20

// Codec speaks with machines about secrets, by this server's certificate; see cell.AskSecrets.
type Codec interface {
	// OpenAsk returns which machine asks for what. ErrForbidden: none of this region does.
	OpenAsk(ask rpc.SignedText) (machine starling.Identity, want rpc.SecretsAsk, err error)
	Tell(machine string, want *rpc.SecretsAsk, values rpc.SecretValues) (rpc.SignedText, error)
}

// serveSecrets tells a machine the secrets of a release that it is to run, or may go back to. Any server can: nothing
// is proposed, and the values of an app that is homed elsewhere are asked for once.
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
	if v := s.replica.View(); !entitled(v) && !s.replica.WaitView(ctx, route.MirrorWait, entitled) { // it may be ahead of this server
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

// mayRead reports whether a machine is to run the app with all of these values: by the goal, by the release before it, which the
// machine runs until its turn comes, or by an older one that it may have been left with. Who is no target any more is told
// nothing of what it once ran.
func mayRead(v raftfsm.View, region, name string, want *rpc.SecretVersions) bool {
	m, ok := v.Machine(name)
	if !ok || m.Standing == starling.StandingRevoked {
		return false
	}
	node := &starling.Node{Name: m.Name, Region: region, Zone: m.Zone, Rack: m.Rack, Tags: m.Tags}
	target := func(d *starling.DeploySpec) bool {
		sel, err := starling.StoredSelector(d.Targets)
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

// Values opens values that this region keeps, or asks the app's home.
func (s *Service) Values(ctx context.Context, want *rpc.SecretVersions) (rpc.SecretValues, error) {
	app, ok := s.replica.View().App(want.App)
	switch {
	case !ok:
		return nil, fmt.Errorf("app %.80q: %w", want.App, starling.ErrNotFound)
	case app.Home == s.replica.Region:
		return s.Open(want)
	}
	if known := s.remote.get(want); known != nil {
		return known, nil
	}
	if values, err := s.Open(want); err == nil { // the regions share their seal key
		return values, nil
	}
	// One question for all machines that wait for the same, and for as long as any of them may.
	got, err, _ := s.remote.asking.Do(fmt.Sprint(want.App, want.Versions), func() (any, error) {
		values, err := route.Call(context.WithoutCancel(ctx), s.replica.Router, app.Home, rpc.RouteSecretValues, *want)
		if err == nil {
			s.remote.keep(want, values)
		}
		return values, err
	})
	if err != nil {
		return nil, fmt.Errorf("secrets of app %s, homed in region %s: %w", want.App, app.Home, err)
	}
	return got.(rpc.SecretValues), nil
}

// retryableIfOtherKey has who asks ask another server, which may have a key that this one lacks.
func retryableIfOtherKey(err error) error {
	if errors.Is(err, seal.ErrOtherKey) {
		return fmt.Errorf("%w: %w", starling.ErrUnavailable, err)
	}
	return err
}

// Open reads values that this region keeps. ErrConflict: one is gone. seal.ErrOtherKey: this server lacks the key of one.
func (s *Service) Open(want *rpc.SecretVersions) (rpc.SecretValues, error) {
	v := s.replica.View()
	out := rpc.SecretValues{}
	var sealed []string // with keys that are not here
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

// Newest returns what a worker is to have of an app that is homed here. The worker fails what lacks one, by name.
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

// CheckSealed refuses to deploy an app whose secrets this server cannot open, or no program can have. Those that are missing are
// refused by the state.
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
	}
	return nil
}

// serveSecretValues tells another region's server what machines there are to have.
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

// remoteCache are values of apps that are homed in other regions, in this server's memory only: machines there get them
// while the home is away, too.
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

// get returns all of what is wanted, or nil.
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
