package raftfsm

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// MaxSealedSecretBytes bounds a secret's stored value, which is JSON-encoded and then sealed.
const MaxSealedSecretBytes = starling.MaxSecretBytes*4/3 + 1<<10

// SealedSourcePrefix begins the reference to a secret that replaces the credentials in a stored source.git.
const SealedSourcePrefix = "starling-sealed:"

// SecretSet stores a new, already sealed version of a secret of an app homed here. Result: Secret.
type SecretSet struct {
	App    string `json:"app"`
	Name   string `json:"name"`
	Sealed []byte `json:"sealed"`
	// IfExists, when not nil, says whether the secret must exist or must not. It takes LevelConditions.
	IfExists *bool `json:"if_exists,omitempty"`
}

// SecretDelete forgets a secret with all its values. Refused while the app's spec, its goal or a deployment under
// way names it. Result: Secret, its newest value.
type SecretDelete struct {
	App  string `json:"app"`
	Name string `json:"name"`
}

func secretTables(s map[string]*tableSchema) {
	table(s, tableSecrets, func(r *row[starling.Secret]) []byte { return secretKey(r.rec.App, r.rec.Name).uint(r.rec.Version) },
		map[string]index[starling.Secret]{byMod: modKey[starling.Secret]})
}

func secretKey(app, name string) key { return newKey().str(app).str(name) }

// Secret returns one value of a secret.
func (v View) Secret(app, name string, version uint64) (*starling.Secret, bool) {
	return find(get[starling.Secret](v.reader, tableSecrets, byID, secretKey(app, name).uint(version)))
}

// Secrets returns the newest value of each secret of an app, by name.
func (v View) Secrets(app string) []*starling.Secret { return v.secrets(app) }

// SecretVersions returns the secret versions that machines would get if this spec were deployed now. The error names
// any missing secrets that machines, builds or hooks need.
func (v View) SecretVersions(app *starling.App) (map[string]uint64, error) {
	return v.secretVersions(app)
}

func (r reader) secrets(app string) []*starling.Secret {
	var out []*starling.Secret
	for s := range scan[starling.Secret](r, tableSecrets, byID, newKey().str(app)) {
		if n := len(out); n > 0 && out[n-1].Name == s.rec.Name {
			out[n-1] = s.rec
			continue
		}
		out = append(out, s.rec)
	}
	return slices.DeleteFunc(out, func(s *starling.Secret) bool { return len(s.Sealed) == 0 })
}

func (r reader) secretVersions(app *starling.App) (map[string]uint64, error) {
	forMachines, forWorkers := app.Deploy.SecretNames(), app.WorkerSecretNames()
	if len(forMachines)+len(forWorkers) == 0 {
		return nil, nil
	}
	newest := map[string]uint64{}
	for _, s := range r.secrets(app.Name) {
		newest[s.Name] = s.Version
	}
	missing := slices.DeleteFunc(slices.Concat(forMachines, forWorkers), func(name string) bool { return newest[name] != 0 })
	if len(missing) > 0 {
		slices.Sort(missing)
		return nil, starling.MissingSecrets(app.Name, slices.Compact(missing))
	}
	maps.DeleteFunc(newest, func(name string, _ uint64) bool { return !slices.Contains(forMachines, name) })
	return newest, nil
}

// giveSecrets pins the secret versions that machines use for a new deployment: the newest, or those of the release
// that it restores or starts. Workers always get the newest.
func (t *tx) giveSecrets(d *starling.Deployment) error {
	switch {
	case stopsApp(d.Order):
		return nil
	case d.Order == "" && d.RollbackOf == "":
		versions, err := t.secretVersions(&d.Spec)
		d.Spec.Deploy.SecretVersions = versions
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(d.Spec.Deploy.SecretVersions)) {
		if get[starling.Secret](t.reader, tableSecrets, byID, secretKey(d.App, name).uint(d.Spec.Deploy.SecretVersions[name])) == nil {
			return fmt.Errorf("%w: the release of deployment %s ran with a value of secret %s that is gone: deploy its artifact anew", starling.ErrConflict, cmp.Or(d.RollbackOf, d.Repeats), name)
		}
	}
	if d.Order != "" { // an order runs no hooks
		return nil
	}
	hooks := starling.App{Name: d.App, Deploy: starling.DeploySpec{Hooks: d.Spec.Deploy.Hooks}}
	_, err := t.secretVersions(&hooks)
	return err
}

func (t *tx) secretSet(p *SecretSet) (Result, error) {
	if _, err := t.app(p.App); err != nil {
		return Result{}, err
	}
	if err := starling.CheckSecretName("name", p.Name); err != nil {
		return Result{}, err
	}
	if len(p.Sealed) == 0 || len(p.Sealed) > MaxSealedSecretBytes {
		return Result{}, starling.Invalidf("sealed", "%d bytes: want 1 to %d", len(p.Sealed), MaxSealedSecretBytes)
	}
	all := t.secrets(p.App)
	known := slices.ContainsFunc(all, func(old *starling.Secret) bool { return old.Name == p.Name })
	switch {
	case p.IfExists == nil || *p.IfExists == known:
	case known:
		return Result{}, &starling.StaleError{Field: "If-None-Match", Detail: "secret " + p.Name + " already exists", Hint: "omit the condition to replace its value"}
	default:
		return Result{}, &starling.StaleError{Field: "If-Match", Detail: "there is no secret " + p.Name, Hint: "omit the condition to create it"}
	}
	if !known && len(all) >= starling.MaxSecretsPerApp {
		return Result{}, fmt.Errorf("%w: app %s has %d secrets: delete some", starling.ErrConflict, p.App, len(all))
	}
	s := t.putSecret(p.App, p.Name, p.Sealed)
	t.emit(starling.Event{Type: starling.EventSecretSet, App: p.App, Detail: p.Name})
	return Result{Secret: s, Created: !known}, nil
}

// putSecret adds a value that is newer than all before it.
func (t *tx) putSecret(app, name string, sealed []byte) *starling.Secret {
	s := &starling.Secret{App: app, Name: name, Version: t.index, SetAt: t.now, Actor: t.actor, Region: t.region, Sealed: sealed}
	for r := range scanBack[starling.Secret](t.reader, tableSecrets, byID, secretKey(app, name)) {
		s.Version = max(s.Version, r.rec.Version+1) // the index is too low after a write in the same log entry, or by another home
		break
	}
	put(t, tableSecrets, nil, &row[starling.Secret]{rec: s, mod: t.index})
	t.pruneSecret(s)
	return s
}

// pruneSecret drops the unused versions of a secret, except the newest.
func (t *tx) pruneSecret(newest *starling.Secret) {
	for _, r := range t.unusedValues(newest) {
		if r.rec.Version != newest.Version {
			drop(t, tableSecrets, r)
		}
	}
}

// unusedValues returns the versions of a secret that no goal, release or unfinished deployment uses, oldest first.
func (t *tx) unusedValues(of *starling.Secret) []*row[starling.Secret] {
	used := map[uint64]bool{}
	for _, d := range t.runnable(of.App) {
		used[d.SecretVersions[of.Name]] = true
	}
	all := collect(scan[starling.Secret](t.reader, tableSecrets, byID, secretKey(of.App, of.Name)))
	return slices.DeleteFunc(all, func(r *row[starling.Secret]) bool { return used[r.rec.Version] })
}

// runnable returns the specs of an app's releases, goal and unfinished deployments.
func (t *tx) runnable(app string) []*starling.DeploySpec {
	out := t.wanted(app)
	for r := range scan[starling.Release](t.reader, tableReleases, byID, strKey(app)) {
		out = append(out, &r.rec.Deploy)
	}
	return out
}

// wanted returns the specs of an app's goal and of its deployments that have not ended.
func (t *tx) wanted(app string) []*starling.DeploySpec {
	var out []*starling.DeploySpec
	if g := get[starling.Goal](t.reader, tableGoals, byID, strKey(app)); g != nil && !g.rec.Artifact.IsZero() {
		out = append(out, &g.rec.Deploy)
	}
	for r := range scan[starling.Deployment](t.reader, tableDeployments, byLane, newKey().str(app)) {
		out = append(out, &r.rec.Spec.Deploy)
	}
	return out
}

func (t *tx) secretDelete(p *SecretDelete) (Result, error) {
	app, err := t.app(p.App)
	if err == nil {
		err = starling.CheckSecretName("name", p.Name)
	}
	if err != nil {
		return Result{}, err
	}
	all := t.secrets(p.App)
	i := slices.IndexFunc(all, func(s *starling.Secret) bool { return s.Name == p.Name })
	if i < 0 {
		return Result{}, fmt.Errorf("%w: app %s has no secret %.80q", starling.ErrNotFound, p.App, p.Name)
	}
	if app.NamesSecret(p.Name) {
		return Result{}, fmt.Errorf("%w: the file of app %s names the secret %s: remove it from the file, apply the file and deploy first", starling.ErrConflict, p.App, p.Name)
	}
	wanted := t.wanted(p.App)
	if rel := t.release(p.App); rel != nil { // a failed deployment reverts to this release
		wanted = append(wanted, &rel.Deploy)
	}
	for _, d := range wanted {
		if d.SecretVersions[p.Name] != 0 {
			return Result{}, fmt.Errorf("%w: app %s runs, or is about to run, with the secret %s: deploy a release without it first", starling.ErrConflict, p.App, p.Name)
		}
	}
	t.pruneDeletedSecrets(p.App)
	t.dropOlderSecrets(t.putSecret(p.App, p.Name, nil))
	t.emit(starling.Event{Type: starling.EventSecretDeleted, App: p.App, Detail: p.Name})
	return Result{Secret: all[i]}, nil
}
