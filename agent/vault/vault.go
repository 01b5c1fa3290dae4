package agent

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// maskedLines returns the lines of all values in the vault, separated by newlines.
func (v *vault) maskedLines() []byte {
	all := &applog.Masker{Dir: v.dir}
	all.Look()
	return []byte(strings.Join(all.Lines, "\n"))
}

// scrubOutput overwrites the vault's values in the app's log files. Agents of earlier releases wrote
// them unmasked, and their keepers go on doing so after an upgrade until the app restarts.
func (v *vault) scrubOutput() {
	secrets := starling.SecretLines(v.maskedLines())
	if len(secrets) == 0 || v.output == nil {
		return
	}
	err := applog.ScrubFile(v.output.Path, secrets)
	for i := range starling.MaxLogFiles { // in the direction of rotation, so that none is missed
		err = errors.Join(err, applog.ScrubFile(v.output.Name(i+1), secrets))
	}
	if err != nil {
		v.log.Error("cannot remove secrets from the app's log files", "error", err)
	}
}

const (
	ownerLink       = ".owner"    // to the data directory of the agent whose secrets these are
	secretsFor      = time.Minute // that servers are asked, while none can answer
	secretsPauseMin = 250 * time.Millisecond
	secretsPauseMax = 5 * time.Second
	passable        = 0o711 // of folders that users of apps go through and cannot list
)

// errRefused says that there are no secrets for this machine, whenever it asks.
var errRefused = errors.New("the region denies this machine access to them")

// vault keeps an app's secrets in a file system in memory: they outlive the agent, not the machine, and are on no disk
// of it, where the key to them would have to lie beside them. So a machine that boots needs one server that answers.
// Each set of values has a folder, which releases with the same ones share.
type vault struct {
	dir   string
	owner string // the agent's data directory
	app   string
	ask   SecretsFunc // nil: there are none to be had
	// user returns whom a release runs as, who may read what it has as files.
	user func(*starling.DeploySpec) string
	log  *slog.Logger

	output *applog.File                     // scrubbed before values are forgotten; nil: none
	hidden atomic.Pointer[strings.Replacer] // of values in texts; nil: there are none

	restoreFails bool // belongs to the agent's loop

	mu   sync.Mutex           // held while folders are written
	held map[string]secretSet // by folder
	link string               // to dir; see leaveSharedMemory
}

// vaultDir returns where the secrets of an app are, one place for each agent on this computer.
func vaultDir(dataDir, app string) string { return filepath.Join(vaultOf(dataDir), app) }

func vaultOf(dataDir string) string { return vaultIn(vaultPlaces()[0], dataDir) }

func vaultIn(place, dataDir string) string {
	of := sha256.Sum256([]byte(dataDir))
	return filepath.Join(place, fmt.Sprintf("starling-%d-%s", os.Getuid(), hex.EncodeToString(of[:6])))
}

// folder returns where the secrets of a release are.
func (v *vault) folder(d *starling.DeploySpec) string {
	b, err := json.Marshal([]any{d.Secrets, d.SecretFiles, d.SecretVersions, v.user(d)})
	if err != nil {
		panic("starling: cannot marshal names: " + err.Error()) // unreachable
	}
	of := sha256.Sum256(b)
	return filepath.Join(v.dir, hex.EncodeToString(of[:8]))
}

// fetch returns what a release's environment has of its secrets. Those that are not in memory yet are asked for, until it is
// clear that there are none, for a minute at most.
func (v *vault) fetch(ctx context.Context, goal *starling.Goal) (map[string]string, error) {
	d := &goal.Deploy
	if len(d.SecretNames()) == 0 {
		return nil, nil
	}
	if v.ask == nil {
		return nil, fmt.Errorf("the release needs secrets, which this machine cannot get: %w", errRefused)
	}
	env, err := v.read(d)
	if err == nil || !errors.Is(err, fs.ErrNotExist) {
		return env, err
	}
	values, err := v.await(ctx, d)
	if err != nil {
		return nil, fmt.Errorf("secrets %s: %w", strings.Join(d.SecretNames(), ", "), err)
	}
	if err := v.write(d, values); err != nil {
		return nil, fmt.Errorf("keep secrets in memory: %w", err)
	}
	return v.read(d)
}

func (v *vault) await(ctx context.Context, d *starling.DeploySpec) (map[string][]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, secretsFor)
	defer cancel()
	pause := retry.Backoff{Min: secretsPauseMin, Max: secretsPauseMax}
	for warned := false; ; warned = true {
		values, err := v.ask(ctx, v.app, d.SecretVersions)
		switch {
		case err == nil:
			return values, nil
		case errors.Is(err, starling.ErrForbidden), errors.Is(err, starling.ErrConflict), starling.IsInvalid(err):
			return nil, fmt.Errorf("%w: %w", errRefused, err)
		}
		if !warned {
			v.log.Warn("cannot fetch the release's secrets; retrying", "error", err)
		}
		if pause.Wait(ctx) != nil {
			return nil, err
		}
	}
}

// read returns what is in memory. fs.ErrNotExist: nothing is.
func (v *vault) read(d *starling.DeploySpec) (map[string]string, error) {
	dir := v.folder(d)
	env, values := map[string]string{}, map[string][]byte{}
	for _, name := range d.SecretNames() {
		b, err := os.ReadFile(filepath.Join(dir, "all", name))
		if err != nil {
			return nil, err
		}
		values[name] = b
		if slices.Contains(d.Secrets, name) {
			env[name] = string(b)
		}
	}
	if err := v.write(d, values); err != nil { // the app's own files may be missing
		return nil, err
	}
	if len(d.SecretFiles) > 0 {
		env[starling.SecretsDirVariable] = filepath.Join(dir, "files")
	}
	all := &applog.Masker{Dir: v.dir} // those of another release, which may run just now, stay hidden
	all.Look()
	v.hidden.Store(all.Mask)
	return env, nil
}

// write puts values into memory, all or none.
func (v *vault) write(d *starling.DeploySpec, values map[string][]byte) error {
	who, err := proc.LookUpUser(v.user(d))
	if err != nil {
		return err
	}
	set := secretSet{values: map[string][]byte{}, files: d.SecretFiles, reader: who}
	for _, name := range d.SecretNames() {
		value, ok := values[name]
		if !ok {
			return fmt.Errorf("%s was not provided: %w", name, errRefused)
		}
		set.values[name] = value
	}
	return v.hold(v.folder(d), set)
}

// forgetAbandoned removes the secrets of agents whose data directories are gone: nobody else would before the next boot.
func forgetAbandoned(log *slog.Logger) {
	var owners []string
	var err error
	for _, place := range vaultPlaces() {
		found, globErr := filepath.Glob(filepath.Join(place, fmt.Sprintf("starling-%d-*", os.Getuid()), ownerLink))
		owners, err = append(owners, found...), errors.Join(err, globErr)
	}
	for _, owner := range owners {
		if _, statErr := os.Stat(owner); errors.Is(statErr, fs.ErrNotExist) {
			err = errors.Join(err, os.RemoveAll(filepath.Dir(owner)))
		}
	}
	if err != nil {
		log.Warn("cannot remove a former agent's secrets from memory", "error", err)
	}
}

// makeVault makes the folder of this agent's secrets, if the place is in memory and nobody else's.
func makeVault(dir, owner string) error {
	if err := checkInMemory(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := makePassable(dir); err != nil {
		return err
	}
	var is unix.Stat_t
	if err := unix.Lstat(dir, &is); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	if is.Mode&unix.S_IFMT != unix.S_IFDIR || int(is.Uid) != os.Getuid() || is.Mode&0o022 != 0 {
		return fmt.Errorf("%s is not a directory owned and writable only by this user: remove it", dir)
	}
	if err := os.Symlink(owner, filepath.Join(dir, ownerLink)); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// makePassable makes a folder, whatever the umask, unless there is one.
func makePassable(dir string) error {
	if err := os.Mkdir(dir, 0o700); errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	return os.Chmod(dir, passable)
}

// keep forgets what none of these goals' releases needs. nil is no goal.
func (v *vault) keep(goals ...*starling.Goal) {
	needed := map[string]bool{}
	for _, g := range goals {
		if g != nil {
			needed[v.folder(&g.Deploy)] = true
		}
	}
	v.mu.Lock()
	maps.DeleteFunc(v.held, func(folder string, _ secretSet) bool { return !needed[folder] })
	all, err := os.ReadDir(v.dir)
	v.mu.Unlock()
	if err != nil {
		return // there are none
	}
	scrub := sync.OnceFunc(v.scrubOutput)
	for _, e := range all {
		if dir := filepath.Join(v.dir, e.Name()); !needed[dir] {
			scrub()
			if err := os.RemoveAll(dir); err != nil {
				v.log.Warn("cannot remove unused secrets from memory", "error", err)
			}
		}
	}
}

// forget removes all of the app's secrets.
func (v *vault) forget() error {
	v.scrubOutput()
	v.hidden.Store(nil)
	v.mu.Lock()
	defer v.mu.Unlock()
	link := v.link
	v.held, v.link = nil, ""
	return errors.Join(os.RemoveAll(v.dir), os.RemoveAll(link)) // an empty path is no error
}

// hide masks the app's secrets in a text that is to leave this machine, or to be logged.
func (v *vault) hide(text string) string {
	if r := v.hidden.Load(); r != nil {
		return r.Replace(text)
	}
	return text
}

// hideIn is hide for an error.
func (v *vault) hideIn(err error) error {
	if err == nil || v.hide(err.Error()) == err.Error() {
		return err
	}
	return &hiddenError{err, v.hide(err.Error())}
}

// hiddenError is an error whose text had a secret in it.
type hiddenError struct {
	error
	text string
}

func (e *hiddenError) Error() string { return e.text }

func (e *hiddenError) Unwrap() error { return e.error }
