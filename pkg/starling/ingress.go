package starling

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

const (
	maxHosts     = 32 // of an app
	maxHostBytes = 253
)

var hostNameRE = lazyregexp.New(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)*[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`)

// IngressRoute sends the requests for a host name to $PORT of a process.
type IngressRoute struct {
	Host    string `json:"host"`
	App     string `json:"app"`
	Process string `json:"process"` // "web" for an app without process blocks
}

// HasHosts reports whether the spec or one of its processes lists host names.
func (d *DeploySpec) HasHosts() bool { return len(d.routes("")) > 0 }

// HostOf returns the first host name of a process, or "". The process of an app without process blocks has the name "".
func (d *DeploySpec) HostOf(process string) string {
	for _, r := range d.routes("") {
		if r.Process == cmp.Or(process, MainProcess) {
			return r.Host
		}
	}
	return ""
}

// Routes returns the routes that the app asks for. Another app may have claimed a name earlier.
func (a *App) Routes() []IngressRoute { return a.Deploy.routes(a.Name) }

func (d *DeploySpec) routes(app string) (routes []IngressRoute) {
	for _, host := range d.Hosts {
		routes = append(routes, IngressRoute{host, app, MainProcess})
	}
	for _, name := range slices.Sorted(maps.Keys(d.Processes)) {
		for _, host := range d.Processes[name].Hosts {
			routes = append(routes, IngressRoute{host, app, name})
		}
	}
	return routes
}

// ClaimHosts sets HostsAt. Names that the app had before keep their time.
func (a *App) ClaimHosts(before map[string]time.Time, now time.Time) {
	a.HostsAt = nil
	for _, r := range a.Routes() {
		if a.HostsAt == nil {
			a.HostsAt = map[string]time.Time{}
		}
		if a.HostsAt[r.Host] = before[r.Host]; before[r.Host].IsZero() {
			a.HostsAt[r.Host] = now
		}
	}
}

// WithoutHosts returns a copy of the spec without its settings for the ingress, which belong to the app and not to a release.
func (d DeploySpec) WithoutHosts() DeploySpec {
	d.Hosts, d.Sticky = nil, false
	d.mapProcesses(func(p Process) Process {
		p.Hosts = nil
		return p
	})
	return d
}

func (d *DeploySpec) checkHosts() error {
	routes := d.routes("")
	if len(routes) > maxHosts {
		return Invalidf("deploy.hosts", "an app can have at most %d names", maxHosts)
	}
	if d.Sticky && len(routes) == 0 {
		return Invalidf("deploy.sticky", "needs hosts, because the ingress sets the cookie")
	}
	for i, r := range routes {
		field := "deploy.hosts"
		if i >= len(d.Hosts) {
			field = "deploy.process." + r.Process + ".hosts"
		}
		p, exists := d.Processes[r.Process]
		switch part := (Part{Process: r.Process, Deploy: p.within(d, r.Process, 0)}); {
		case len(r.Host) > maxHostBytes || !hostNameRE().MatchString(r.Host):
			return Invalidf(field, "%.100q is not a DNS name in lower-case ASCII, without a scheme, port or wildcard", r.Host)
		case slices.ContainsFunc(routes[:i], func(o IngressRoute) bool { return o.Host == r.Host }):
			return Invalidf(field, "%s is listed twice", r.Host)
		case !exists && len(d.Processes) > 0:
			return Invalidf(field, "no process is named %s: move hosts into the block of the process that serves them", MainProcess)
		case !part.Serves():
			return Invalidf(field, "the process needs a port, or an http or tcp health check")
		}
	}
	return nil
}
