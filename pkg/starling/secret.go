package starling

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// Bounds of secrets.
const (
	MaxSecretBytes   = 64 << 10 // of a value
	MaxSecretsPerApp = 100      // distinct names
)

// SecretsDirVariable is the environment variable with the path of the in-memory directory of a release's secret files.
const SecretsDirVariable = "STARLING_SECRETS_DIR"

// Secret is one version of an app's secret. The app's home stores it encrypted for as long as a release refers to it,
// so that a rollback restores the release's values. Other regions keep copies.
type Secret struct {
	App     string    `json:"app"`
	Name    string    `json:"name"`
	Version uint64    `json:"version"` // grows with each value
	SetAt   time.Time `json:"set_at"`
	Actor   string    `json:"actor,omitempty"`
	Region  string    `json:"region"`           // the region whose key encrypted it
	Sealed  []byte    `json:"sealed,omitempty"` // the ciphertext; empty marks a deletion for other regions
}

// SecretStatus is a secret's metadata, without its value.
type SecretStatus struct {
	Name    string    `json:"name"`
	Version uint64    `json:"version" doc:"Version of the latest value. A deployment keeps the version that was the latest when it was submitted"`
	SetAt   time.Time `json:"set_at"`
	Actor   string    `json:"actor,omitempty"`
	Named   bool      `json:"named" doc:"Whether the app's current spec references the secret"`
	Pending bool      `json:"pending,omitempty" doc:"The app's machines need it, but the running release has another value or none. The next deployment brings it"`
	Missing bool      `json:"missing,omitempty" doc:"The spec references it, but it is not set, so deployments are refused. Listed only on request"`
}

var secretNameRE = lazyregexp.New(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}$`)

// CheckSecretName rejects a name that is reserved, or valid for neither a variable nor a file.
func CheckSecretName(field, name string) error {
	if !secretNameRE().MatchString(name) {
		return Invalidf(field, "%.80q: a secret name must be at most 128 letters, digits, underscores, dashes and dots, and must not start with a dash or a dot", name)
	}
	if strings.HasPrefix(name, ownPrefix) {
		return Invalidf(field, "%.80q: names that begin with %s are reserved", name, ownPrefix)
	}
	return nil
}

// SecretNames returns the secrets that machines need for the release, sorted, each once.
func (d *DeploySpec) SecretNames() []string {
	names := slices.Concat(d.Secrets, d.SecretFiles)
	slices.Sort(names)
	return slices.Compact(names)
}

// JobSecretNames returns the secrets that a build or an import needs.
func (a *App) JobSecretNames() []string {
	names := []string{a.Source.ImageSecret}
	if a.Build != nil {
		names = append(append(names, a.Build.ImageSecret), a.Build.Secrets...)
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// WorkerSecretNames returns the secrets that workers need for builds, imports, and region and deployment hooks.
func (a *App) WorkerSecretNames() []string {
	names := a.JobSecretNames()
	for _, o := range []*OnceHooks{a.Deploy.Hooks.Region, a.Deploy.Hooks.Deployment} {
		if o != nil {
			names = append(names, o.Secrets...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// NeedsNewWorker reports whether the build has a ref, build secrets or provenance, which old workers do not support. Lease
// requests in the Raft log can exclude such builds.
func (d *Deployment) NeedsNewWorker() bool {
	return d.Ref != "" || d.Spec.Deploy.Provenance != nil || d.Spec.Build != nil && len(d.Spec.Build.Secrets) > 0
}

// SecretNames returns the secrets that the app's spec refers to anywhere, sorted, each once.
func (a *App) SecretNames() []string {
	names := slices.Concat(a.Deploy.SecretNames(), a.WorkerSecretNames())
	slices.Sort(names)
	return slices.Compact(names)
}

// NamesSecret reports whether the app's spec refers to the secret anywhere.
func (a *App) NamesSecret(name string) bool {
	return slices.Contains(a.SecretNames(), name)
}

func (d *DeploySpec) validateSecrets() error {
	taken := maps.Clone(d.Env)
	for _, e := range d.EnvFor {
		if taken == nil {
			taken = map[string]string{}
		}
		maps.Copy(taken, e.Env)
	}
	if err := validateSecretVariables("deploy.secrets", d.Secrets, taken); err != nil {
		return err
	}
	if err := validateSecretNames("deploy.secret_files", d.SecretFiles); err != nil {
		return err
	}
	if (len(d.Secrets) > 0 || len(d.SecretFiles) > 0) && d.SystemdUnit != "" {
		return Invalidf("deploy.secrets", "Starling cannot pass secrets to systemd unit %s: use LoadCredential in the unit", d.SystemdUnit)
	}
	return nil
}

// validateSecretVariables checks that secret names are valid variable names and do not collide with env.
func validateSecretVariables(field string, names []string, env map[string]string) error {
	if err := validateSecretNames(field, names); err != nil {
		return err
	}
	for _, name := range names {
		if !envNameRE.MatchString(name) {
			return Invalidf(field, "%s is not a valid variable name (letters, digits and _, not starting with a digit); use deploy.secret_files to provide it as a file", name)
		}
		if _, ok := env[name]; ok {
			return Invalidf(field, "%s is also set in env: remove one of the two", name)
		}
	}
	return nil
}

func validateSecretNames(field string, names []string) error {
	if len(names) > MaxSecretsPerApp {
		return Invalidf(field, "%d secrets exceed the limit of %d", len(names), MaxSecretsPerApp)
	}
	for i, name := range names {
		if err := CheckSecretName(field, name); err != nil {
			return err
		}
		if slices.Contains(names[:i], name) {
			return Invalidf(field, "%s is listed twice", name)
		}
	}
	return nil
}

// MissingSecrets returns the error for an app that refers to unset secrets. names must not be empty.
func MissingSecrets(app string, names []string) error {
	return WithHint("deploy.secrets", fmt.Sprintf("starling secret set %s %s", app, names[0]),
		"app %s names secrets that are not set: %s", app, strings.Join(names, ", "))
}

// Resealed is the result of re-encrypting a region's secrets with a new key.
type Resealed struct {
	Resealed int      `json:"resealed" doc:"Number of values that this request re-encrypted with the newest key"`
	Closed   []string `json:"closed,omitempty" doc:"Secrets that the leader has no key for. Set them again, or give the servers their key"`
}
