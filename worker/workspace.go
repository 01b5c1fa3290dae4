package worker

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// workspace is the directory of one build.
type workspace struct {
	dir   string
	cache string // outlives the build, unless temporary

	images    string // the cache of pulled images
	layers    string // the cache of a Dockerfile's builds
	temporary bool   // the caches are not the app's, and end with the build; see cacheusers.go

	image   *imageRoot    // nil: commands see the worker's programs
	docker  *dockerBuild  // nil: the app has a command
	kept    *keptCheckout // nil: src is removed with the workspace
	mirrors *mirrors      // for the checkout; nil for a hook
}

func (w workspace) src() string  { return filepath.Join(w.dir, "src") }
func (w workspace) tmp() string  { return filepath.Join(w.dir, "tmp") }
func (w workspace) home() string { return filepath.Join(w.dir, "home") }
func (w workspace) etc() string  { return filepath.Join(w.dir, "etc") }

// buildHost is the name that a sandbox gives the machine.
const buildHost = "starling-build"

// make makes the directories and the files that stand in for the system's accounts.
func (w workspace) make() error {
	pnpm := filepath.Join(w.home(), ".config/pnpm")
	for _, d := range []string{w.src(), w.tmp(), pnpm, w.etc(), w.cache} {
		if err := os.MkdirAll(d, 0o700); err != nil {
			return fmt.Errorf("workspace: %w", err)
		}
	}
	// Up to version 10 pnpm reads this. Left alone, all versions keep their store in the checkout.
	if err := os.WriteFile(filepath.Join(pnpm, "rc"), []byte("store-dir=${XDG_CACHE_HOME}/pnpm\n"), 0o600); err != nil {
		return fmt.Errorf("workspace: %w", err)
	}
	known, err := os.ReadFile("/etc/hosts") // for builds with the network
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("workspace: %w", err)
	}
	for name, text := range map[string]string{
		"passwd": "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/nonexistent:/bin/false\n" +
			"build:x:" + buildUID + ":" + buildUID + "::" + inHome + ":/bin/sh\n",
		"group":         "root:x:0:\nnogroup:x:65534:\nbuild:x:" + buildUID + ":\n",
		"nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
		"hosts":         ownHosts,
		"hosts.network": ownHosts + string(known), // programs look their own machine's name up
	} {
		if err := os.WriteFile(filepath.Join(w.etc(), name), []byte(text), 0o644); err != nil {
			return fmt.Errorf("workspace: %w", err)
		}
	}
	return nil
}

const ownHosts = "127.0.0.1 localhost " + buildHost + "\n::1 localhost\n"

// accounts returns the files that a build sees instead of the system's, by their names in /etc.
func (w workspace) accounts(network bool) map[string]string {
	files := make(map[string]string)
	for _, name := range []string{"passwd", "group", "nsswitch.conf", "hosts"} {
		files[name] = filepath.Join(w.etc(), name)
	}
	if network {
		files["hosts"] += ".network"
		files["resolv.conf"] = "/etc/resolv.conf"
	}
	return files
}

// disown removes a cache that was last used before at, when an app was deleted that had the name before.
func (w workspace) disown(at time.Time) error {
	info, err := os.Stat(w.cache)
	if err != nil || !info.ModTime().Before(at) {
		return ignoreMissing(err)
	}
	return removeTree(w.cache)
}

// remove removes the workspace, and the cache too should it hold more than maxCacheBytes:
// the next build then starts cold, but with its disk allowance before it.
func (w workspace) remove(maxCacheBytes int64) error {
	var err error
	if w.dir != "" {
		err = errors.Join(removeTree(w.dir), removeTree(w.spare()))
	}
	used, uerr := diskUsage(w.cache)
	if uerr != nil {
		return errors.Join(err, uerr)
	}
	if used > maxCacheBytes {
		return errors.Join(err, removeTree(w.cache))
	}
	now := time.Now()
	return errors.Join(err, ignoreMissing(os.Chtimes(w.cache, now, now)))
}
