package appfile

import (
	"github.com/starlingdeploy/starling/pkg/starling"
)

// processBlock is one of several processes of a release.
type processBlock struct {
	Name      string            `hcl:"name,label"`
	Run       []string          `hcl:"run,optional"`
	Count     int               `hcl:"count,optional"`
	Targets   string            `hcl:"targets,optional"`
	Env       map[string]string `hcl:"env,optional"`
	Port      int               `hcl:"port,optional"`
	Ports     map[string]int    `hcl:"ports,optional"`
	Hosts     []string          `hcl:"hosts,optional"`
	Drain     string            `hcl:"drain,optional"`
	Alone     bool              `hcl:"alone,optional"`
	ListenFDs bool              `hcl:"listen_fds,optional"`

	Switch        string      `hcl:"switch,optional"`
	ListenAddress string      `hcl:"listen_address,optional"`
	Proxy         *proxyBlock `hcl:"proxy,block"`
	StopScope     string      `hcl:"stop_scope,optional"`

	StopSignal  string        `hcl:"stop_signal,optional"`
	StopTimeout string        `hcl:"stop_timeout,optional"`
	Restart     *restartBlock `hcl:"restart,block"`
	Limits      *limitsBlock  `hcl:"limits,block"`
	Health      *healthBlock  `hcl:"health,block"`
}

func processesOf(blocks []processBlock, d *durations) map[string]starling.Process {
	var out map[string]starling.Process
	for _, b := range blocks {
		field := "deploy.process." + b.Name
		if out == nil {
			out = map[string]starling.Process{}
		}
		if _, ok := out[b.Name]; ok {
			d.errs = append(d.errs, starling.Invalidf("deploy.process", "%.40q has two blocks: rename one", b.Name))
		}
		out[b.Name] = starling.Process{
			Run: b.Run, Count: b.Count, Targets: b.Targets, Env: b.Env, Port: b.Port, Ports: b.Ports, Hosts: b.Hosts, Alone: b.Alone, ListenFDs: b.ListenFDs, StopSignal: b.StopSignal,
			Drain:       d.read(field+".drain", b.Drain),
			StopTimeout: d.read(field+".stop_timeout", b.StopTimeout),
			Restart:     b.Restart.restart(field+".restart", d),
			Limits:      (*starling.Limits)(b.Limits),
			Health:      b.Health.health(field+".health", d),

			Switch: starling.SwitchMethod(b.Switch), ListenAddress: b.ListenAddress, Proxy: (*starling.Proxy)(b.Proxy), StopScope: b.StopScope,
		}
	}
	return out
}
