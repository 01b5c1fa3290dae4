package native

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/sockets"
)

// environment returns the process's variables. Behind a proxy it first chooses private ports.
func (m *member) environment() (proc.Env, error) {
	if !isProxied(&m.part) {
		return m.part.Env, nil
	}
	for _, port := range m.private {
		m.driver.conf.Private.Reserve(port)
	}
	if m.private == nil {
		m.private = map[string]int{}
		for name := range m.part.Ports {
			port, err := m.driver.conf.Private.Take()
			if err != nil {
				return nil, err
			}
			m.private[name] = port
		}
	}
	m.listens = portList(m.private)
	env, err := m.part.EnvWith(m.private)
	if err != nil && !m.spec.Accepted { // an accepted release runs with what there is
		return nil, err
	}
	return env, nil
}

func (m *member) launchKept(cmd proc.Command) (*proc.Process, error) {
	goal := m.part.Goal
	if goal.Deploy.PassesSockets() {
		for _, port := range m.listens {
			m.beforeBind(proc.PassedBinding(goal.Deploy.ListenAddress, port))
		}
	}
	cmd.BeforeBind = m.beforeBind
	return proc.StartKept(m.driver.conf.Keeper, cmd, m.keeperOrder())
}

// launchBackup starts a keeper that restarts the process after pause if the agent has gone by then.
func (m *member) launchBackup(cmd proc.Command, pause time.Duration) (*proc.Process, error) {
	if m.displaced.Load() || m.retiring.Load() {
		return nil, nil
	}
	order := m.keeperOrder()
	order.Backup, cmd.TreeID = pause, 0
	return proc.StartKept(m.driver.conf.Keeper, cmd, order)
}

func (m *member) keeperOrder() proc.KeeperOrder {
	conf, goal := &m.driver.conf, m.part.Goal
	logs := goal.Deploy.LogsOrDefault()
	return proc.KeeperOrder{
		Release: proc.KeptRelease{Generation: goal.Generation, Artifact: goal.Artifact, Part: m.part.Name},
		Restart: goal.Deploy.RestartOrDefault(), Worker: !m.hasPort(), With: conf.KeeperEnv, Scope: conf.Scope,
		Log: conf.LogFile, LogMax: int64(logs.MaxMB) << 20, Logs: logs.Files,
		ListenFDs: goal.Deploy.PassesSockets(), ListenAddress: goal.Deploy.ListenAddress,
		SharePorts: m.private == nil && setsReusePort(&goal.Deploy), Ours: m.driver.standby.inodes(), Private: m.private,
	}
}

// beforeBind keeps clients from a process that has yet to pass its check, and is about to listen at another address than the
// previous release. The kernel prefers 0.0.0.0 to [::], and a specific address to both, whatever steers the other sockets.
// It returns the standby sockets.
func (m *member) beforeBind(b sockets.Binding) []uint64 {
	standby, port := m.driver.standby, []uint16{b.At.Port()}
	if m.gated.Load() && slices.Contains(m.joins, port[0]) || m.steersCheck() && standby.holds(port) {
		all, err := sockets.Listeners(port[0])
		if err == nil && !slices.ContainsFunc(all, func(l sockets.Listener) bool { return l.At == b.At && l.V6 == b.V6 }) && standby.open(b, 0) {
			standby.expect(port)
		}
	}
	return standby.inodes()
}
