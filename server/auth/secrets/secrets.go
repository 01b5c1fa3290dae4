package secrets

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (s *Service) Secrets(app string) []starling.SecretStatus {
	v := s.replica.View()
	var out []starling.SecretStatus
	for _, secret := range v.Secrets(app) {
		if !isSourceSecret(secret.Name) {
			out = append(out, statusOfSecret(v, secret))
		}
	}
	return out
}

func statusOfSecret(v raftfsm.View, s *starling.Secret) starling.SecretStatus {
	app, ok := v.App(s.App)
	return starling.SecretStatus{
		Name: s.Name, Version: s.Version, SetAt: s.SetAt, Actor: s.Actor, Named: ok && app.NamesSecret(s.Name),
		Pending: ok && awaitsRollout(v, app, s),
	}
}

// awaitsRollout reports whether a running app's machines need a value that they have not received.
func awaitsRollout(v raftfsm.View, app *starling.App, s *starling.Secret) bool {
	rel, ok := v.Release(app.Name)
	return ok && rel.Deploy.Targets != starling.StoppedTargets && slices.Contains(app.Deploy.SecretNames(), s.Name) && rel.Deploy.SecretVersions[s.Name] != s.Version
}

func (s *Service) SetSecret(ctx context.Context, actor, app, name string, value []byte) (*starling.SecretStatus, error) {
	return s.setSecret(ctx, actor, app, name, value, nil)
}

// SetSecretIf sets a secret only if it exists, or only if it does not.
func (s *Service) SetSecretIf(ctx context.Context, actor, app, name string, value []byte, exists bool) (*starling.SecretStatus, error) {
	return s.setSecret(ctx, actor, app, name, value, &exists)
}

func (s *Service) setSecret(ctx context.Context, actor, app, name string, value []byte, ifExists *bool) (*starling.SecretStatus, error) {
	switch {
	case len(value) == 0:
		return nil, starling.WithHint("value", "to remove the secret, use starling secret delete", "is empty: the secret was not changed")
	case len(value) > starling.MaxSecretBytes:
		return nil, starling.Invalidf("value", "%d bytes exceed the limit of %d", len(value), starling.MaxSecretBytes)
	}
	if err := cmp.Or(starling.CheckSecretName("name", name), checkNotSource("name", name)); err != nil {
		return nil, err
	}
	if keys, err := s.replica.Sealer.KeysOf(s.replica.Region); err != nil {
		return nil, err
	} else if len(keys) == 0 {
		return nil, fmt.Errorf("%w: region %s has no key to seal secrets with: set seal_key_file on its servers", starling.ErrConflict, s.replica.Region)
	}
	if spec, ok := s.replica.App(app); ok && slices.Contains(spec.Deploy.Secrets, name) && bytes.IndexByte(value, 0) >= 0 {
		return nil, starling.Invalidf("value", "contains a zero byte, which is not valid in an environment variable: list %s in secret_files", name)
	} else if ok && altered(spec, name, value) {
		return nil, starling.Invalidf("value", notText, name)
	}
	sealed, err := s.replica.Sealer.Seal(Subject(app, name), value)
	if err != nil {
		return nil, err
	}
	res, err := s.replica.Propose(ctx, actor, raftfsm.TypeSecretSet, raftfsm.SecretSet{App: app, Name: name, Sealed: sealed, IfExists: ifExists})
	if err != nil {
		return nil, err
	}
	status := statusOfSecret(s.replica.View(), res.Secret)
	return &status, nil
}

func (s *Service) DeleteSecret(ctx context.Context, actor, app, name string) error {
	if err := checkNotSource("name", name); err != nil {
		return err
	}
	if err := s.checkUnused(ctx, app, name); err != nil {
		return err
	}
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeSecretDelete, raftfsm.SecretDelete{App: app, Name: name})
	return err
}

// Subject returns the name under which a secret's values are sealed.
func Subject(app, name string) string { return "secret " + app + " " + name }

const notText = "%s is not UTF-8, which a release's variable must be: encode it, or list it in secret_files"

// altered reports whether machines would replace bytes of a variable, which keepers and container runtimes get as JSON.
func altered(app *starling.App, name string, value []byte) bool {
	return slices.Contains(app.Deploy.Secrets, name) && !utf8.Valid(value)
}
