package bench

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/bench/trial"
)

func serveScenario(env Env) *trial.Scenario {
	c := ServeConfig{Self: env.Self}
	s := trial.New("serve", "Requests to an app, while its releases are switched and beside the same program by itself")
	s.Params.IntVar(&c.Clients, "clients", 8, "clients, each asking again once it is answered; half of them by new connections")
	s.Params.IntVar(&c.Rounds, "rounds", 10, "rounds, of the app and of the program in turns")
	s.Params.DurationVar(&c.Round, "round", 2*time.Second, "`time` of a round")
	s.Params.IntVar(&c.Switches, "switches", 20, "deployments afterwards, between two releases")
	s.Params.DurationVar(&c.Drain, "drain", time.Second, "that a release has to end what it has under way")
	s.Params.StringVar(&c.Content, "content", "", "a `folder` with a program of your own")
	s.Params.StringSliceVar(&c.Command, "command", nil, "its `words`, parted by commas: what serves HTTP at $PORT there")
	s.Params.BoolVar(&c.Given, "listen-fds", false, "give the program its sockets, as sd_listen_fds(3) says")
	s.Params.StringVar(&c.Switch, "switch", "", "the app's switch `method`: proxy, sockets or stop-first; not set by default")
	s.Params.StringSliceVar(&c.Compare, "compare", nil, "`proxies` to measure in front of the same program: haproxy, traefik")
	s.Params.DurationVar(&c.Idle, "idle", 20*time.Second, "`time` without requests before the memory of proxies is read")
	trial.Optional(s.Params, "switch", "compare", "idle")
	starlingBinary(s, &c.Bin, env)
	s.Metrics = append([]trial.Metric{
		{Name: "throughput_ratio", Unit: "times", Better: trial.Higher, Help: "requests each second, as an app to by itself"},
		{Name: "p99_ratio", Unit: "times", Better: trial.Lower, Help: "of the 99th percentile of a request, likewise"},
		{Name: "switching.requests", Unit: "requests", Help: "while releases are switched"},
		{Name: "switching.failed", Unit: "requests", Better: trial.Lower, Help: "of these that failed; none is sent again"},
		{Name: "switching.again", Unit: "requests", Better: trial.Lower, Help: "of the failed ones whose kept connection was closed before the answer began"},
		{Name: "switch_s", Unit: "s", Help: "of one switch"},
		{Name: "proxy_idle_mb", Unit: "MB", Better: trial.Lower, Help: "resident memory of the idle proxy, with --switch proxy"},
		{Name: "traefik_ratio", Unit: "times", Better: trial.Higher, Help: "requests each second, as an app to behind Traefik"},
		{Name: "traefik_idle_mb", Unit: "MB", Help: "resident memory of the idle Traefik"},
		{Name: "haproxy_ratio", Unit: "times", Better: trial.Higher, Help: "requests each second, as an app to behind HAProxy"},
		{Name: "haproxy_idle_mb", Unit: "MB", Help: "resident memory of the idle HAProxy"},
		{Name: "haproxy_cpu_kept_ratio", Unit: "times", Better: trial.Lower, Help: "CPU per request, Starling to HAProxy, kept connections"},
		{Name: "haproxy_cpu_new_ratio", Unit: "times", Better: trial.Lower, Help: "CPU per request, Starling to HAProxy, new connections"},
	}, quantiles("switching.ms", "a request while releases are switched")...)
	for _, name := range []string{ownProxy, haproxy, traefik} {
		for _, kind := range []string{"kept", "new"} {
			s.Metrics = append(s.Metrics, trial.Metric{
				Name: "cpu." + name + "." + kind + ".us", Unit: "µs", Help: "CPU per request at 1,000 a second, " + kind + " connections",
			})
		}
	}
	s.Check = c.Check
	s.Run = func(ctx context.Context, tell trial.Progress) (*trial.Outcome, error) {
		c.Tell = tell
		res, err := c.Run(ctx)
		return &trial.Outcome{Result: res}, err
	}
	return s
}
