package process

import (
	"cmp"
	"os"
	"time"

	"github.com/starlingdeploy/starling/internal/compatmode"
	"github.com/starlingdeploy/starling/internal/units"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// defaultReplicas is how many caches of a region hold each chunk.
const defaultReplicas = 2

const maxDefaultTokenTTL = 3650 * 24 * time.Hour

func (c *Config) readServer(s *settings) (err error) {
	s.replicas = defaultReplicas
	if !c.isServer() {
		return nil
	}
	b := c.Server
	switch b.BootstrapExpect {
	case 0, 1, 3, 5:
	default:
		return starling.Invalidf("server.bootstrap_expect", "%d: use 1, 3 or 5 (or 0 to join an existing cluster)", b.BootstrapExpect)
	}
	s.replicas = cmp.Or(b.Replicas, defaultReplicas)
	to := &serverSettings{
		bootstrapExpect: b.BootstrapExpect, enrolPerSecond: b.EnrolPerSecond, sealKeyFile: b.SealKeyFile, notifyLocal: b.NotifyLocal, manyApps: b.ManyApps,
	}
	s.server = to
	if to.compat, err = compatmode.Parse(os.Getenv(compatmode.Variable)); err != nil {
		return err
	}
	if to.takeoverAfter, err = c.takeoverAfter(); err != nil {
		return err
	}
	if b.DefaultTokenTTL != "" {
		if to.defaultTokenTTL, err = units.ParseDuration(b.DefaultTokenTTL); err != nil || to.defaultTokenTTL < 0 || to.defaultTokenTTL > maxDefaultTokenTTL {
			return starling.Invalidf("server.default_token_ttl", "%.40q: want a duration such as 90d, at most 3650d", b.DefaultTokenTTL)
		}
	}
	if to.autopilot, err = b.Autopilot.read(); err != nil {
		return err
	}
	if to.rates, err = b.RateLimits.read(c.HTTP != nil && c.HTTP.ACL != nil && !*c.HTTP.ACL); err != nil {
		return err
	}
	if to.signIn, err = b.SignIn.read(); err != nil {
		return err
	}
	if to.prometheus, err = readPrometheus(b.Prometheus); err != nil {
		return err
	}
	if b.DiskReserve != "" {
		n, err := units.ParseBytes("server.disk_reserve", b.DiskReserve)
		if err != nil {
			return err
		}
		to.diskReserveBytes = uint64(n)
	}
	if to.history, err = b.History.read(); err != nil {
		return err
	}
	to.cellMax, to.cellQuiet, err = b.Cells.read()
	return err
}

// Bounds of takeover_after. Half of it must be well above the few seconds that an election within a region takes.
const (
	minTakeoverAfter = 10 * time.Second
	maxTakeoverAfter = time.Hour
)

// takeoverAfter reads the server's takeover_after; 0: off.
func (c *Config) takeoverAfter() (time.Duration, error) {
	text := c.Server.TakeoverAfter
	if text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d != 0 && (d < minTakeoverAfter || d > maxTakeoverAfter) {
		return 0, starling.Invalidf("server.takeover_after", "%q: want a duration between %s and %s, or none", text, minTakeoverAfter, maxTakeoverAfter)
	}
	if d > 0 && len(c.Regions) < 2 {
		return 0, starling.Invalidf("server.takeover_after", "needs at least three regions: list the others in regions")
	}
	return d, nil
}
