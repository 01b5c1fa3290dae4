package node

import (
	"cmp"
	"context"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Reloads configures how a running process reloads its settings.
type Reloads struct {
	Read    func() (*Config, error) // rereads the files and flags, and returns a finished Config
	Signals <-chan os.Signal        // each signal triggers a reload
}

// ReloadBy enables reloads for the process that runs with c.
func (c *Config) ReloadBy(r Reloads) { c.reloads = &r }

// Reloaded is the result of a reload. It has field names but no values, since some are secrets.
type Reloaded struct {
	Taken    []string `json:"taken"`             // changed and applied
	Restart  []string `json:"restart"`           // changed since startup, and applied only by a restart
	Warnings []string `json:"warnings"`          // problems that need an operator's attention
	Failed   []string `json:"failed"`            // what could not be applied, and why; the next reload retries
	Refused  string   `json:"refused,omitempty"` // why the file was rejected; nothing has changed
}

// isLive reports whether a field can change while the process runs.
func isLive(field string) bool {
	switch field {
	case "log_level", "join", "servers", "regions", "limits.upload", "limits.download", "gossip.key", "gossip.key_file",
		"server.history.keep", "server.history.max_age", "server.seal_key_file", "cache.max_bytes", "cache.egress", "cache.egress_to", "worker.slots", "machine.tags",
		"traces.endpoint", "traces.headers", "traces.ca", "traces.machines_per_cell", prometheusBlock:
		return true
	}
	return slices.Contains(rateFields(), field) || strings.HasPrefix(field, signInBlock+".")
}

// reloadHook is a callback that runs when a reload changes one of its fields.
type reloadHook struct {
	fields []string
	take   func(*settings) error
}

// onReload registers take to be called when one of the fields changes. Roles call it as they start.
func (p *Process) onReload(take func(*settings) error, fields ...string) {
	p.reloadHooks = append(p.reloadHooks, reloadHook{fields, take})
}

// reloader applies changed settings, one reload at a time.
type reloader struct {
	p    *Process
	read func() (*Config, error)

	mu      sync.Mutex
	inForce fields
}

// startReloads handles reload signals, and requests on the agent's socket. Call it after the roles have started.
func (p *Process) startReloads(ctx context.Context, g *errgroup.Group, conf *Config) {
	p.onReload(func(s *settings) error { conf.level.Set(s.logLevel); return nil }, "log_level")
	p.onReload(func(s *settings) error { p.download.Adjust(s.downloadBytesPerSecond); return nil }, "limits.download")
	if p.pool != nil {
		p.onReload(func(s *settings) error { p.pool.SetJoin(s.join); return nil }, "join")
	}
	r := &reloader{p: p, read: conf.reloads.Read, inForce: conf.fields()}
	g.Go(func() error {
		for {
			select {
			case <-conf.reloads.Signals:
				r.reload(ctx)
			case <-ctx.Done():
				return nil
			}
		}
	})
	l, err := listenLocally(p.cfg.dataDir)
	if err != nil { // for example on a full disk, which must not keep a machine from running
		p.log.Warn("starling agent reload cannot reach this process: send it SIGHUP instead", "error", err)
		return
	}
	g.Go(func() error { return serveHTTP(ctx, l, r.handler(ctx), p.log) })
}

// reload rereads the files, applies the reloadable settings, and logs the result.
func (r *reloader) reload(ctx context.Context) *Reloaded {
	r.mu.Lock()
	defer r.mu.Unlock()
	out, log := &Reloaded{Taken: []string{}, Restart: []string{}, Warnings: []string{}, Failed: []string{}}, r.p.log
	if err := r.take(ctx, out); err != nil {
		out.Refused = err.Error()
		log.Error("reload failed: all settings are unchanged", "error", err)
		return out
	}
	log.Info("reloaded", "taken", out.Taken)
	if len(out.Restart) > 0 {
		log.Warn("some settings need a restart", "fields", out.Restart)
	}
	for _, w := range out.Warnings {
		log.Warn(w)
	}
	for _, f := range out.Failed {
		log.Error("failed to apply a setting", "error", f)
	}
	return out
}

// take reads and applies the configuration. If it returns an error, nothing has changed.
func (r *reloader) take(ctx context.Context, out *Reloaded) error {
	conf, err := r.read()
	if err != nil {
		return err
	}
	if err := conf.Validate(true); err != nil {
		return err
	}
	out.Warnings = append(out.Warnings, conf.Warnings()...)
	said := conf.fields()
	live, restart := r.inForce.changes(said)
	next := conf.settings.withRolesOf(r.p.live.Load())
	if r.p.place != nil && slices.Contains(live, "machine.tags") { // first, because the servers may reject the tags
		if err := r.p.place.offerTags(ctx, next.machine.Tags); starling.IsInvalid(err) {
			return conf.located(err)
		} else if err != nil {
			out.Warnings = append(out.Warnings, "machine.tags will take effect once a server receives them; this machine keeps retrying: "+err.Error())
		}
	}
	r.p.live.Store(next)
	var failed []string
	for _, f := range r.p.reloadHooks {
		if !slices.ContainsFunc(f.fields, func(name string) bool { return slices.Contains(live, name) }) {
			continue
		}
		if err := f.take(next); err != nil {
			failed = append(failed, f.fields...)
			out.Failed = append(out.Failed, strings.Join(f.fields, ", ")+": "+err.Error())
		}
	}
	for _, name := range live {
		if !slices.Contains(failed, name) {
			r.inForce[name] = said[name]
			out.Taken = append(out.Taken, name)
		}
	}
	if err := r.p.ReloadCertificates(); err != nil {
		out.Failed = append(out.Failed, err.Error())
	}
	if r.p.pool != nil {
		r.p.rereadGossipKey(out)
	}
	out.Restart = append(out.Restart, restart...)
	return nil
}

// changes returns the sorted names of the fields in which next differs. The settings of an added or removed role
// need a restart, like the role itself: a machine whose block is deleted keeps its tags, and therefore its apps.
func (f fields) changes(next fields) (live, restart []string) {
	all := maps.Clone(f)
	maps.Copy(all, next)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		block, _, _ := strings.Cut(name, ".")
		switch {
		case f[name] == next[name]:
		case name == "server.bootstrap_expect" && next[name] == "": // `cluster init` removes it once the region exists
		case isLive(name) && f[block+".enabled"] == next[block+".enabled"]:
			live = append(live, name)
		default:
			restart = append(restart, name)
		}
	}
	return live, restart
}

// withRolesOf returns a copy of s in which missing role and gossip settings are taken from running.
func (s settings) withRolesOf(running *settings) *settings {
	s.server, s.cache = cmp.Or(s.server, running.server), cmp.Or(s.cache, running.cache)
	s.worker, s.machine = cmp.Or(s.worker, running.worker), cmp.Or(s.machine, running.machine)
	s.gossip = cmp.Or(s.gossip, running.gossip)
	return &s
}
