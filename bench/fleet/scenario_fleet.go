package fleet

import (
	"context"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
)

func Scenario(env rig.Env) *trial.Scenario {
	c := FleetConfig{}
	s := trial.New("fleet", "One region's servers under a fleet: arrival, rest, a deployment, churn, the leader's death")
	s.About = `Servers are real, as is all that reaches them over QUIC and the part of each machine that decides
what does. Gossip and calls between members of a cell are in memory; machines have no disk, swarm or
process. One process plays all of them beside the servers: times are upper bounds, what a server
used is its own.`
	s.Params.IntVar(&c.Machines, "machines", 20_000, "`machines`, all played by this process")
	s.Params.IntVar(&c.Enrol, "enrol", 2_000, "`machines` that enrol, each with a key and a handshake of its own; the rest registers through shared connections")
	s.Params.IntVar(&c.Servers, "servers", 3, "servers: 1, 3 or 5, each a process, fsync on")
	s.Params.IntVar(&c.CellMax, "cell", 0, "most `machines` of a cell (0: the servers' default)")
	s.Params.Float64Var(&c.Churn, "churn", 0.1, "`share` of the machines that end and start again")
	s.Params.IntVar(&c.Replace, "replace", 0, "`times` that all machines are replaced by new ephemeral ones, during deployments")
	s.Params.DurationVar(&c.Steady, "steady", time.Minute, "`time` for which the steady state is measured")
	trial.PercentVar(s.Params, &c.Broken, "broken", 0, "`share` of the machines that are broken: half have a full disk, half never report")
	s.Params.IntVar(&c.Apps, "apps", 0, "`apps`, each on 1% of the machines; three run on five real agents, whose costs are measured")
	s.Params.IntVar(&c.InFlight, "in-flight", 0, "with --apps: simultaneous `deployments` during the churn and the change of leader")
	trial.Optional(s.Params, "broken", "apps", "in-flight")
	rig.Folder(s, &c.Dir, env.Temp)
	rig.StarlingBinary(s, &c.Bin, env)
	lower := func(name, unit, help string) trial.Metric {
		return trial.Metric{Name: name, Unit: unit, Better: trial.Lower, Help: help}
	}
	s.Metrics = append([]trial.Metric{
		lower("enrol.enrolled_s", "s", "until the machines that enrol had a place"),
		lower("enrol.registered_s", "s", "until the others had"),
		lower("enrol.unanswered", "attempts", "that got no answer"),
		lower("enrol.rss_mb_max", "MB", "of the largest server then"),
		lower("steady.cores", "cores", "of the server that used most"),
		lower("steady.rss_mb", "MB", "of the largest server"),
		lower("steady.connections", "connections", "of relays that wait at the server with most"),
		lower("deployment.staged_s", "s", "from the submission until all machines held it"),
		lower("deployment.healthy_s", "s", "from the approval until it had succeeded"),
		lower("deployment.overhead_s", "s", "from submission to success where machines need no time, less the wait for the approval"),
		lower("deployment.late_ms", "ms", "that a machine waited at most for the process that plays them"),
		lower("deployment.direct", "polls", "of servers by machines that are no relays"),
		lower("deployment.raft_entries", "entries", "of the Raft log for the deployment"),
		lower("churn.whole_s", "s", "until the leader saw all machines again"),
		lower("leader_kill.leader_s", "s", "until another server led"),
		lower("leader_kill.whole_s", "s", "until that one saw all machines"),
		lower("leader_kill.ended_s", "s", "from the approval until the deployment had succeeded"),
		lower("bystander_cpu_ms", "ms", "with --apps: of an agent for a deployment of an app that it does not run"),
		lower("bystander_written_bytes", "bytes", "with --apps: by that agent for such a deployment"),
		lower("bystander_rss_mb", "MB", "with --apps: of that agent"),
		lower("leader_cpu_ms", "ms", "with --apps: of the leader for a deployment"),
		lower("status_cpu_ms", "ms", "with --apps: of the leader for one app's status"),
		lower("unended", "deployments", "with --in-flight: that had not ended after three minutes"),
	}, append(rig.Quantiles("enrol.ms", "from a machine's first attempt to its place"), rig.Quantiles("deployment.told_ms", "from the approval to a machine that has the goal")...)...)
	s.Check = c.Check
	s.Limit = func() time.Duration {
		forApps := time.Duration(min(c.Apps, 1))*(2*c.Steady+2*fleetWholeWithin) + time.Duration(c.Apps)*time.Second/2
		return forApps + 5*time.Minute + c.Steady + time.Duration(c.Enrol)*10*time.Millisecond + time.Duration(c.Machines*(1+2*c.Replace))*2*time.Millisecond + time.Duration(c.Replace)*time.Minute
	}
	s.Run = func(ctx context.Context, tell trial.Progress) (*trial.Outcome, error) {
		c.Tell = tell
		res, err := c.Run(ctx)
		if measured := res != nil && res.FleetApps != nil && res.StatusCPUMS > 0; err != nil && !measured {
			return nil, err
		}
		out := &trial.Outcome{Result: res, Broken: err, Pictures: rig.Histograms(res.histograms), Notes: []string{
			fmt.Sprintf("%d of %d machines enrolled with a handshake of their own, the rest through shared connections; gossip and calls within cells were in memory", res.Enrol.Enrolled, res.Machines),
		}}
		if err == nil && res.FleetApps != nil && res.Unended > 0 {
			out.Broken = fmt.Errorf("%d deployments had not ended after %s", res.Unended, fleetWholeWithin)
		}
		return out, nil
	}
	return s
}
