package process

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

// Reloads says how a running process comes to other settings.
type Reloads struct {
	Read    func() (*Config, error) // the files and flags again, finished
	Signals <-chan os.Signal        // each asks for a reload
}

// ReloadBy lets the process that runs with c take other settings.
func (c *Config) ReloadBy(r Reloads) { c.reloads = &r }

// Reloaded is what became of a reload. It names fields and no values, some of which are secrets.
type Reloaded struct {
	Taken    []string `json:"taken"`             // changed, and in force now
	Restart  []string `json:"restart"`           // other than at the start, and not in force before the next
	Warnings []string `json:"warnings"`          // what somebody should see to
	Failed   []string `json:"failed"`            // what could not be put in force, and why; the next reload tries again
	Refused  string   `json:"refused,omitempty"` // what is wrong with the file: nothing has changed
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

// follower is a part of the process that is told when one of some fields changes.
type follower struct {
	fields []string
	take   func(*settings) error
}

// onReload has take called when one of the fields changes. Roles call it as they start.
func (p *Process) onReload(take func(*settings) error, fields ...string) {
	p.followers = append(p.followers, follower{fields, take})
}

// reloader takes changed settings, one reload at a time.
type reloader struct {
	p    *Process
	read func() (*Config, error)

	mu      sync.Mutex
	inForce fields
}

// startReloads has the process reload at a signal, and when somebody asks at its socket. The roles have started.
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
	if err != nil { // as on a full disk, where a machine has all the more reason to run
		p.log.Warn("starling agent reload cannot reach this process: send it SIGHUP instead", "error", err)
		return
	}
	g.Go(func() error { return serveHTTP(ctx, l, r.handler(ctx), p.log) })
}

// reload reads the files again, takes what can be taken, and logs what became of it.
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

// take returns an error only before it has changed anything.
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
	if r.p.place != nil && slices.Contains(live, "machine.tags") { // first, for the servers may refuse them
		if err := r.p.place.offerTags(ctx, next.machine.Tags); starling.IsInvalid(err) {
			return conf.located(err)
		} else if err != nil {
			out.Warnings = append(out.Warnings, "machine.tags will take effect once a server receives them; this machine keeps retrying: "+err.Error())
		}
	}
	r.p.live.Store(next)
	var failed []string
	for _, f := range r.p.followers {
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

// changes names the fields in which next differs, sorted. The settings of a role that comes or goes wait for the restart
// with it: a machine whose block is deleted keeps its tags, and so its apps.
func (f fields) changes(next fields) (live, restart []string) {
	all := maps.Clone(f)
	maps.Copy(all, next)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		block, _, _ := strings.Cut(name, ".")
		switch {
		case f[name] == next[name]:
		case isLive(name) && f[block+".enabled"] == next[block+".enabled"]:
			live = append(live, name)
		default:
			restart = append(restart, name)
		}
	}
	return live, restart
}

// withRolesOf returns s with what it lacks for the roles that run.
func (s settings) withRolesOf(running *settings) *settings {
	s.server, s.cache = cmp.Or(s.server, running.server), cmp.Or(s.cache, running.cache)
	s.worker, s.machine = cmp.Or(s.worker, running.worker), cmp.Or(s.machine, running.machine)
	s.gossip = cmp.Or(s.gossip, running.gossip)
	return &s
}
