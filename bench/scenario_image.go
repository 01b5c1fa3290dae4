package bench

import (
	"context"
	"path/filepath"

	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func imageScenario(env Env) *trial.Scenario {
	var c imageConfig
	s := trial.New("image", "A container image from a registry to many machines, beside podman pull")
	s.About = "It needs docker-registry, runc and, for the comparison, podman. Starling is timed until the containers run, podman until it has pulled."
	s.Hosts = trial.HostsNeeded
	p := s.Params
	p.IntVar(&c.machines, "machines", 8, "machines")
	trial.BytesVar(p, &c.bytes, "bytes", 500_000_000, "of the image, uncompressed")
	p.IntVar(&c.rateMbit, "rate", 200, "`Mbit/s` of each link, including the registry's; 0: unshaped")
	p.BoolVar(&c.podman, "podman", true, "measure podman too")
	p.BoolVar(&c.update, "update", true, "then change one file in the large layer, and deploy again")
	folder(s, &c.dir, env.Temp)
	starlingBinary(s, &c.bin, env)
	s.Metrics = []trial.Metric{
		{Name: "first.starling.seconds", Unit: "s", Better: trial.Lower, Help: "from the submission until all containers run"},
		{Name: "first.starling.registry_copies", Unit: "copies", Better: trial.Lower, Help: "of the compressed image that left the registry"},
		{Name: "first.podman.seconds", Unit: "s", Help: "until all machines have pulled"},
		{Name: "update.starling.seconds", Unit: "s", Better: trial.Lower, Help: "after the change"},
		{Name: "update.starling.machine_bytes", Unit: "B", Better: trial.Lower, Help: "that all machines received, headers included"},
		{Name: "update.podman.seconds", Unit: "s", Help: "after the change"},
		{Name: "update.podman.machine_bytes", Unit: "B", Help: "that all machines received, headers included"},
		{Name: "agent_rss_mb_max", Unit: "MB", Better: trial.Lower, Help: "peak memory of the largest machine's agent"},
	}
	s.Check = func() (err error) {
		if c.machines < 1 || c.bytes < imageFileBytes || c.rateMbit < 0 {
			return starling.Invalidf("--machines", "needs at least 1 machine, %d bytes, and a rate that is not negative", imageFileBytes)
		}
		c.dir, err = filepath.Abs(c.dir)
		return err
	}
	s.Run = func(ctx context.Context, tell trial.Progress) (*trial.Outcome, error) {
		c.tell = tell
		res, err := c.run(ctx)
		return &trial.Outcome{Result: res}, err
	}
	return s
}
