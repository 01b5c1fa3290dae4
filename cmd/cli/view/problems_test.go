package view

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDeploymentsHaveARowEach(t *testing.T) {
	wantRows(t, piped.Deployments([]*starling.Deployment{
		{ID: "d-1", App: "web", Phase: starling.PhaseStaging, SHA: shaA, Ref: "main", Generation: release(4), Machines: starling.Counts{Target: 2, Healthy: 1}, Actor: "ann", CreatedAt: noon},
		{ID: "d-2", App: "api", Phase: starling.PhaseQueued, Image: "nginx", Actor: "bob", CreatedAt: noon},
	}), "ID|APP|PHASE|SHA|RELEASE|HEALTHY|BY|SINCE", "d-1|web|staging|0123456789ab|4|1/2|ann|12:00:00", "d-2|api|queued|nginx|0|0/0|bob|12:00:00")
}

func TestAilmentsAdviseEachRollbackOnce(t *testing.T) {
	wantText(t, piped.Ailments(nil, noon), "")
	all := []starling.Ailment{
		{App: "web", Region: "eu", Machines: 1, Targets: 2, Since: noon.Add(-1900 * time.Millisecond), Deployment: "d-1", Rollback: "undo web", Samples: []starling.FailureSample{sample("m1", "a\nb")}},
		{App: "web", Region: "us", Since: noon.Add(time.Hour), Deployment: "d-1", Rollback: "undo web"},
		{App: "api", Region: "eu", Since: noon, Deployment: "d-2", Rollback: "undo api"},
		{App: "db", Region: "eu", Since: noon, Deployment: "d-3"},
	}
	for style, heading := range map[Style]string{piped: "Not well now:", terminal: "Unhealthy:"} {
		wantRows(t, style.Ailments(all, noon), "", heading, "APP|REGION|MACHINES|FOR|DEPLOYMENT|REASON",
			"web|eu|1/2|1s|d-1|m1: a; b", "web|us|0/0|0s|d-1|", "api|eu|0/0|0s|d-2|", "db|eu|0/0|0s|d-3|",
			"The release of web became unhealthy. To roll back, run: undo web", "The release of api became unhealthy. To roll back, run: undo api")
	}
	long := strings.Repeat("x", 401)
	all[0].Samples[0].Reason = long
	wantParts(t, piped.Ailments(all, noon), "m1: "+starling.Clip(long, 400)+"\n")
	wantParts(t, terminal.Ailments(all, noon), long)
}

func TestProxyErrorsAndWarningsAreOnOneLineEach(t *testing.T) {
	list := &starling.AppStatusList{Apps: []starling.AppStatus{{Name: "web", Regions: []starling.AppRegion{{Name: "us"}, {Name: "eu"}}}}}
	wantText(t, ProxyErrors(list), "")
	list.Apps[0].Regions[1].ProxyErrors = &starling.ProxyErrors{Count: 2, Machines: 1, Example: sample("m1", "a\nb")}
	wantLines(t, ProxyErrors(list), "", "Proxy errors:", "  web in eu: in the last 10 minutes the proxy itself returned 2 errors on 1 machine; m1: a; b")
	wantLines(t, ClusterWarnings([]starling.Warning{{Region: "eu", Text: "a\nb", Hint: "c\nd"}}), "", "Warnings:", "eu: a; b", "    c; d")
}
