package appfile

import "github.com/starlingdeploy/starling/pkg/starling"

type jobBlock struct {
	Name     string   `hcl:"name,label"`
	Schedule string   `hcl:"schedule,optional"`
	TimeZone string   `hcl:"time_zone,optional"`
	Run      []string `hcl:"run,optional"`
	Timeout  string   `hcl:"timeout,optional"`
	Process  string   `hcl:"process,optional"`
}

func jobsOf(blocks []jobBlock, d *durations) map[string]starling.ScheduledJob {
	if len(blocks) == 0 {
		return nil
	}
	out := map[string]starling.ScheduledJob{}
	for _, b := range blocks {
		if _, twice := out[b.Name]; twice {
			d.errs = append(d.errs, starling.Invalidf("deploy.job", "%.40q has two blocks: rename one", b.Name))
		}
		out[b.Name] = starling.ScheduledJob{
			Schedule: b.Schedule, TimeZone: b.TimeZone, Run: b.Run, Process: b.Process, Timeout: d.read("deploy.job."+b.Name+".timeout", b.Timeout),
		}
	}
	return out
}
