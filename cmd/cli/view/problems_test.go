package view

import (
	"fmt"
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

func TestTrafficOfEachRelease(t *testing.T) {
	const closed = "  warning: a route that worked before this release now refuses all its visitors (1 or more in the last minute)"
	wantText(t, TrafficLines(nil)+TrafficLines(&starling.AppTraffic{}), "")
	wantLines(t, TrafficLines(&starling.AppTraffic{NoData: 2, Unheard: []string{"us"}, Releases: []starling.TrafficSummary{
		{Deployment: "d-3", Machines: 2, Requests: 200, Errors: 3, Canceled: 1, MedianMS: 0.5, P99MS: 20, ClosedRoute: 1},
		{Deployment: "d-2", Machines: 1},
		{Deployment: "d-1", Replaced: true, Requests: 5},
	}}), "  traffic of d-3 on 2 machines, last minute: 200 requests, 3 failed (1.50 %), 1 canceled by clients, median 0.5 ms, p99 20.0 ms", closed,
		"  traffic of d-2 on 1 machine, last minute: no requests", "  traffic of d-1 before the switch: 5 requests, 0 failed (0.00 %)",
		"  traffic: no data from 2 machines", "  traffic: no data from unreachable regions: us")
}

func TestUndeployedChangesHaveAWarningForEachKind(t *testing.T) {
	const (
		secrets  = "warning: web runs with earlier values of secrets: KEY. If those no longer work, run `starling deploy web --current` instead of a rollback\n"
		settings = "warning: web does not run with its applied settings: deploy.port%s. Its next deployment, such as `starling deploy web --current`, will use them\n"
	)
	changes := []starling.FieldChange{{Field: "deploy.port"}, {Field: "deploy.run"}}
	for want, u := range map[string]Undeployed{
		"":                        {},
		fmt.Sprintf(settings, ""): {Settings: changes[:1]},
		secrets + fmt.Sprintf(settings, " and 1 more"): {Secrets: []string{"KEY"}, Settings: changes},
	} {
		wantText(t, Warnings(u.Warnings("web")), want)
	}
}

func TestWrittenFilesHaveAWarningForEachRelease(t *testing.T) {
	const (
		running = "warning: the app has written files beside its code, which it no longer sees after a deployment, and may not see after a crash or restart: "
		until   = " until that release is removed, and are then set aside."
	)
	wantLines(t, WrittenWarning([]starling.WrittenFiles{
		{Region: "eu", Machine: "m1", Dir: "/a/r1", Paths: []string{"x", "y"}, Count: 5, Partial: true},
		{Region: "eu", Machine: "m1", Dir: "/a/r2", Paths: []string{"aside/z"}, Count: 1, Previous: true},
		{Region: "us", Machine: "m2", Dir: "/b/r1"},
		{Region: "us", Machine: "m3", Dir: "/b/r1"},
		{Region: "us", Machine: "m4", Dir: "/b/r3", Paths: []string{"x"}, Count: 1},
		{Region: "ap", Machine: "m5", Dir: "/b/r3"},
		{Region: "ap", Machine: "m5", Dir: "/apps/shop/aside", Paths: []string{"1/x"}, Count: 1, Previous: true, SetAside: true},
	}), running+"at least x, y and 3 more",
		"  They remain below /a/r1 on eu/m1 (there are more on us/m2 and 1 more)"+until,
		"warning: an earlier release left files beside its code, which the running one does not have: aside/z (a restart or rollback has moved those in aside/, so the app no longer sees them)",
		"  They remain below /a/r2 on eu/m1"+until,
		running+"x", "  They remain below /b/r3 on us/m4 (there are more on ap/m5)"+until,
		"warning: removed releases had written files beside their code: 1/x", "  They are kept below /apps/shop/aside on ap/m5, until you run: starling app clean shop",
		"  Store such files in $STARLING_DATA_DIR, which is kept across releases.")
}

func TestADeletionDoesNotAdviseCleaningTheApp(t *testing.T) {
	aside := []starling.WrittenFiles{{Region: "ap", Machine: "m5", Dir: "/apps/shop/aside", Paths: []string{"1/x"}, Count: 1, SetAside: true}}
	wantLines(t, WrittenWarningBefore(starling.OrderDelete, aside),
		"warning: removed releases had written files beside their code: 1/x", "  They are kept below /apps/shop/aside on ap/m5, until you remove that directory",
		"  Store such files in $STARLING_DATA_DIR, which is kept across releases.")
}
