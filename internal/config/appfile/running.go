package appfile

import (
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The blocks of an app file about how a release runs, and what runs around it.

type restartBlock struct {
	Mode     string `hcl:"mode,optional"`
	Attempts int    `hcl:"attempts,optional"`
	Interval string `hcl:"interval,optional"`
	Delay    string `hcl:"delay,optional"`
	MaxDelay string `hcl:"max_delay,optional"`
}

type logsBlock struct {
	MaxMB int `hcl:"max_mb,optional"`
	Files int `hcl:"files,optional"`
}

type limitsBlock struct {
	MemoryMB  int64   `hcl:"memory_mb,optional"`
	CPU       float64 `hcl:"cpu,optional"`
	OpenFiles int     `hcl:"open_files,optional"`
}

type proxyBlock struct {
	Protocol      string `hcl:"protocol,optional"`
	ProxyProtocol bool   `hcl:"proxy_protocol,optional"`

	Trusted             *[]string `hcl:"trusted,optional"`
	AcceptProxyProtocol bool      `hcl:"accept_proxy_protocol,optional"`
	BufferRequests      bool      `hcl:"buffer_requests,optional"`
	MaxRequestMB        int64     `hcl:"max_request_mb,optional"`
	AccessLog           bool      `hcl:"access_log,optional"`
	AccessLogQuery      bool      `hcl:"access_log_query,optional"`
}

type hooksBlock struct {
	Pre        []string        `hcl:"pre,optional"`
	Post       []string        `hcl:"post,optional"`
	Timeout    string          `hcl:"timeout,optional"`
	Region     *onceHooksBlock `hcl:"region,block"`
	Deployment *onceHooksBlock `hcl:"deployment,block"`

	SkipOnRollback []string `hcl:"skip_on_rollback,optional"`
	Deregister     []string `hcl:"deregister,optional"`
	Register       []string `hcl:"register,optional"`
}

type onceHooksBlock struct {
	Pre       []string          `hcl:"pre,optional"`
	Post      []string          `hcl:"post,optional"`
	Timeout   string            `hcl:"timeout,optional"`
	NoNetwork bool              `hcl:"no_network,optional"`
	Env       map[string]string `hcl:"env,optional"`
	Secrets   []string          `hcl:"secrets,optional"`

	SkipOnRollback []string `hcl:"skip_on_rollback,optional"`
}

type envForBlock struct {
	Targets string            `hcl:"targets,label"`
	Env     map[string]string `hcl:"env"`
}

// surroundings sets what a release finds on a machine and may take there, and how it follows the one before.
func (b *deployBlock) surroundings(out *starling.DeploySpec, d *durations) {
	out.Env, out.Port, out.Ports, out.Alone, out.ListenFDs, out.User = b.Env, b.Port, b.Ports, b.Alone, b.ListenFDs, b.User
	if b.Limits != nil {
		out.Limits = (*starling.Limits)(b.Limits)
	}
	out.Drain = d.read("deploy.drain", b.Drain)
	out.Hosts, out.Sticky = b.Hosts, b.Sticky
	out.Assets, out.WithdrawAssets = b.Assets, b.WithdrawAssets
	out.DeregisterDelay = d.read("deploy.deregister_delay", b.DeregisterDelay)
	out.Secrets, out.SecretFiles = b.Secrets, b.SecretFiles
	for _, e := range b.EnvFor {
		out.EnvFor = append(out.EnvFor, starling.EnvFor(e))
	}
}

// running sets how a release runs.
func (b *deployBlock) running(out *starling.DeploySpec, d *durations) {
	out.SystemdUnit, out.StopSignal = b.SystemdUnit, b.StopSignal
	out.Switch, out.ListenAddress, out.Proxy, out.StopScope = starling.SwitchMethod(b.Switch), b.ListenAddress, (*starling.Proxy)(b.Proxy), b.StopScope
	out.Defaults = starling.Defaults(b.Defaults)
	out.StopTimeout = d.read("deploy.stop_timeout", b.StopTimeout)
	out.Restart = b.Restart.restart("deploy.restart", d)
	if l := b.Logs; l != nil {
		out.Logs = &starling.Logs{MaxMB: l.MaxMB, Files: l.Files}
	}
}

func (r *restartBlock) restart(field string, d *durations) *starling.Restart {
	if r == nil {
		return nil
	}
	return &starling.Restart{
		Mode: starling.RestartMode(r.Mode), Attempts: r.Attempts,
		Interval: d.read(field+".interval", r.Interval),
		Delay:    d.read(field+".delay", r.Delay),
		MaxDelay: d.read(field+".max_delay", r.MaxDelay),
	}
}

func (b *hooksBlock) hooks(d *durations) starling.Hooks {
	return starling.Hooks{
		Pre: b.Pre, Post: b.Post, Timeout: d.read("deploy.hooks.timeout", b.Timeout), SkipOnRollback: b.SkipOnRollback,
		Deregister: b.Deregister, Register: b.Register,
		Region:     b.Region.once("deploy.hooks.region", d),
		Deployment: b.Deployment.once("deploy.hooks.deployment", d),
	}
}

func (b *onceHooksBlock) once(field string, d *durations) *starling.OnceHooks {
	if b == nil {
		return nil
	}
	return &starling.OnceHooks{
		Pre: b.Pre, Post: b.Post, Timeout: d.read(field+".timeout", b.Timeout), NoNetwork: b.NoNetwork,
		Env: b.Env, Secrets: b.Secrets, SkipOnRollback: b.SkipOnRollback,
	}
}
