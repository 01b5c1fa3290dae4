package agent

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// specDecisions lists, by what a change requires, every field of every struct in an app's spec.
var specDecisions = map[string]string{
	"rebuild": `App.Name SourceSpec.Git
		BuildSpec.Command BuildSpec.Output BuildSpec.Timeout BuildSpec.Network BuildSpec.MemoryMB BuildSpec.DiskMB BuildSpec.Env BuildSpec.Secrets BuildSpec.Workers
		BuildSpec.Dockerfile BuildSpec.Context BuildSpec.Target BuildSpec.Args BuildSpec.ImageRegistry
		BuildSpec.Image BuildSpec.ImageSecret DeploySpec.Architectures SourceSpec.Paths`,
	"restart": `DeploySpec.Upgrade DeploySpec.Run DeploySpec.SystemdUnit DeploySpec.StopSignal DeploySpec.StopTimeout DeploySpec.Env DeploySpec.Secrets
		DeploySpec.SecretFiles DeploySpec.SecretVersions DeploySpec.Port DeploySpec.Ports DeploySpec.ListenFDs DeploySpec.User
		Process.Run Process.Count Process.Env Process.Port Process.Ports Process.ListenFDs Process.StopSignal Process.StopTimeout
		Restart.Mode Restart.Attempts Restart.Interval Restart.Delay Restart.MaxDelay Logs.MaxMB Logs.Files
		EnvFor.Targets EnvFor.Env Limits.MemoryMB Limits.CPU Limits.OpenFiles
		Health.HTTP Health.TCP Health.Exec Health.Interval Health.Timeout Health.HealthyAfter Health.Deadline Health.Headers Health.RestartAfter
		DeploySpec.Switch DeploySpec.ListenAddress DeploySpec.StopScope Proxy.Protocol Proxy.ProxyProtocol
		Proxy.Trusted Proxy.AcceptProxyProtocol Proxy.BufferRequests Proxy.MaxRequestMB Proxy.AccessLog Proxy.AccessLogQuery
		Process.Switch Process.ListenAddress Process.StopScope Container.Entrypoint Container.User Container.DataDir Container.NoInit
		Container.Port Container.Ports Container.Volumes Container.ShmMB`,
	"neither": `App.ID App.FirstHome App.Displaced App.Stub App.LabelsAt App.Home App.Epoch App.Line App.Revision App.DeletedAt App.Deleted App.Labels SourceSpec.Branch
		SourceSpec.Image SourceSpec.ImageSecret Container.ShareVolumes App.HostsAt DeploySpec.Hosts DeploySpec.Sticky Process.Hosts
		DeploySpec.Targets DeploySpec.Drain DeploySpec.Alone DeploySpec.Attestation DeploySpec.Deadline DeploySpec.Keep Process.Drain Process.Alone
		Process.Targets ScheduledJob.Schedule ScheduledJob.TimeZone ScheduledJob.Run ScheduledJob.Timeout ScheduledJob.Process
		DeploySpec.DollarEscapes DeploySpec.Defaults DeploySpec.RecordedDefaults Hooks.Pre Hooks.Post Hooks.Timeout Hooks.SkipOnRollback
		OnceHooks.Pre OnceHooks.Post OnceHooks.Timeout OnceHooks.NoNetwork OnceHooks.Env OnceHooks.Secrets OnceHooks.SkipOnRollback
		Upkeep.LogsBefore Upkeep.HistoryBefore Move.To Move.Epoch
		Quota.ArtifactBytes Quota.Artifacts Quota.Logs Quota.History Quota.MaxAge
		Environment.Family Environment.Name Environment.Order Environment.PromoteFrom
		ProvenanceDemand.Required ProvenanceDemand.Signers ProvenanceDemand.BuiltFor
		Strategy.Gate Strategy.Waves Strategy.Regions Strategy.Bake Strategy.MaxFailed Strategy.MinHealthyTime Strategy.ProgressDeadline
		Strategy.Queue Strategy.AutoRevert Strategy.Approval Strategy.ApprovalPlan Strategy.MaxUnavailable Strategy.AwaitVisitors Strategy.Disabled
		DeploySpec.Assets DeploySpec.WithdrawAssets DeploySpec.DeregisterDelay Hooks.Deregister Hooks.Register
		Freeze.Name Freeze.Days Freeze.From Freeze.To Freeze.Zone Freeze.Until
		Approvers.Count Approvers.Groups Approvers.Submitter Approvers.ExcludePusher Approvers.Stop
		Metric.Source Metric.Query Metric.Window Metric.Delay Metric.Min Metric.Max Metric.MinRatio Metric.MaxRatio Metric.Margin
		Metric.Failures Metric.Patience TrafficAnalysis.LowTraffic TrafficAnalysis.Patience TrafficAnalysis.WarmUp TrafficAnalysis.Watch TrafficAnalysis.BriefWaits`,
}

// Each field is changed alone, and the build key and the agent must react as specDecisions says.
func TestEverySpecFieldHasADecision(t *testing.T) {
	decided := map[string]string{}
	for decision, fields := range specDecisions {
		for field := range strings.FieldsSeq(fields) {
			decided[field] = decision
		}
	}
	seen := map[string]bool{}
	walkSpec(reflect.TypeFor[starling.App](), nil, func(field string, path []string) {
		seen[field] = true
		var before, after starling.App
		before.Build, after.Build = &starling.BuildSpec{}, &starling.BuildSpec{}
		fillSpec(reflect.ValueOf(&before).Elem(), path, false)
		fillSpec(reflect.ValueOf(&after).Elem(), path, true)
		machine := appstate.Record{Running: &starling.Goal{Deploy: before.Deploy}}
		got := "neither"
		if before.BuildKey("sha") != after.BuildKey("sha") {
			got = "rebuild"
		} else if !machine.Adoptable(&starling.Goal{Deploy: after.Deploy}) {
			got = "restart"
		}
		if got != decided[field] {
			t.Errorf("%s at %v: a change causes %q, specDecisions says %q", field, path, got, decided[field])
		}
	})
	for field := range decided {
		if !seen[field] {
			t.Errorf("%s is not in the spec", field)
		}
	}
}

// walkSpec visits the fields under typ that do not hold further structs of its package.
func walkSpec(typ reflect.Type, path []string, visit func(field string, path []string)) {
	for f := range typ.Fields() {
		if f.Type == reflect.TypeFor[*starling.KeptBuilds]() { // the servers' state, not a setting
			continue
		}
		inner := f.Type
		for inner.Kind() == reflect.Pointer || inner.Kind() == reflect.Slice || inner.Kind() == reflect.Map {
			inner = inner.Elem()
		}
		if inner.Kind() == reflect.Struct && inner.PkgPath() == typ.PkgPath() {
			walkSpec(inner, append(path, f.Name), visit)
		} else {
			visit(typ.Name()+"."+f.Name, append(path, f.Name))
		}
	}
}

// fillSpec allocates what leads to the field at path. With set, it gives the field a non-zero value.
func fillSpec(v reflect.Value, path []string, set bool) {
	switch kind := v.Kind(); {
	case len(path) == 0 && !set:
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillSpec(v.Elem(), path, set)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillSpec(v.Index(0), path, set)
	case kind == reflect.Map:
		elem := reflect.New(v.Type().Elem()).Elem()
		fillSpec(elem, path, set)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("web"), elem)
	case len(path) == 1 && path[0] == "StopScope" && set:
		v.FieldByName(path[0]).SetString(starling.StopMain)
	case v.Type() == reflect.TypeFor[starling.SwitchMethod]():
		v.SetString(string(starling.SwitchProxy))
	case len(path) > 0:
		fillSpec(v.FieldByName(path[0]), path[1:], set)
	case kind == reflect.Struct:
		v.Set(reflect.ValueOf(time.Unix(7, 0)))
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString("changed")
	default:
		v.Set(reflect.ValueOf(7).Convert(v.Type()))
	}
}
