package appcheck

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// decisions says for each field what happens in a combination where it has no effect.
var decisions = map[string]struct {
	warned   string // a rule warns
	refused  string // validation refuses the app
	applies  string // it applies, or its intent is met, in every valid app
	internal string // app files cannot set it
}{
	"App": {
		applies:  "Name Home Source Build Deploy Labels Environment",
		internal: "Epoch Line Revision ID FirstHome Displaced Stub DeletedAt Deleted Upkeep LabelsAt HostsAt",
	},
	"Environment": {applies: "Family Name Order PromoteFrom"},
	"SourceSpec":  {warned: "Branch Paths", refused: "ImageSecret", applies: "Git Image"},
	"BuildSpec":   {warned: "Timeout Env", refused: "ImageSecret Context Target Args ImageRegistry", applies: "Dockerfile Command Output Network MemoryMB DiskMB Secrets Image Workers"},
	"DeploySpec": {
		warned:   "Hosts Restart StopSignal StopTimeout Env EnvFor Secrets SecretFiles Port Ports Drain Switch ListenAddress Proxy StopScope Architectures Limits",
		refused:  "Run SystemdUnit Logs ListenFDs User Health Sticky Assets WithdrawAssets",
		applies:  "Targets Processes Jobs Alone DeregisterDelay Defaults Container Provenance Deadline Keep Hooks Strategy",
		internal: "SecretVersions DollarEscapes RecordedDefaults Upgrade Attestation",
	},
	"Process": {
		warned: "Hosts Env Port Ports StopTimeout StopScope", refused: "ListenFDs ListenAddress Proxy Switch",
		applies: "Run Count Targets Health Drain Alone Restart StopSignal Limits",
	},
	"ScheduledJob":     {applies: "Schedule TimeZone Run Timeout Process"},
	"EnvFor":           {warned: "Env", applies: "Targets"},
	"Health":           {warned: "Deadline", refused: "HTTP TCP Exec Headers RestartAfter", applies: "Interval Timeout HealthyAfter"},
	"Restart":          {warned: "Attempts", refused: "Mode", applies: "Interval Delay MaxDelay"},
	"Logs":             {applies: "MaxMB Files"},
	"Limits":           {applies: "MemoryMB CPU OpenFiles"},
	"Proxy":            {refused: "ProxyProtocol Trusted AcceptProxyProtocol BufferRequests MaxRequestMB AccessLog AccessLogQuery", applies: "Protocol"},
	"Container":        {warned: "Port DataDir Volumes", refused: "Ports", applies: "Entrypoint User NoInit ShmMB ShareVolumes"},
	"ProvenanceDemand": {applies: "Signers BuiltFor", internal: "Required"},
	"Hooks":            {warned: "Timeout SkipOnRollback", refused: "Region Deployment", applies: "Pre Post Deregister Register"},
	"OnceHooks":        {warned: "Pre Post Env", refused: "Timeout", applies: "NoNetwork Secrets SkipOnRollback"},
	"Strategy": {
		warned: "Regions Bake MinHealthyTime ProgressDeadline AwaitVisitors", refused: "ApprovalPlan Approvers Traffic Disabled",
		applies: "Gate Waves MaxFailed MaxUnavailable Freeze Queue AutoRevert Approval Metrics",
	},
	"Approvers":       {applies: "Count Groups Submitter ExcludePusher Stop"},
	"Freeze":          {refused: "Days To Zone", applies: "Name From Until"},
	"Metric":          {refused: "Window Delay MinRatio MaxRatio Margin", applies: "Source Query Min Max Failures Patience"},
	"TrafficAnalysis": {refused: "Watch", applies: "LowTraffic Patience WarmUp", internal: "BriefWaits"},
}

func TestEveryFieldHasAnEffectOrAWarning(t *testing.T) {
	for queue := []reflect.Type{reflect.TypeFor[starling.App]()}; len(queue) > 0; queue = queue[1:] {
		switch typ := queue[0]; typ.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map:
			queue = append(queue, typ.Elem())
		case reflect.Struct:
			d := decisions[typ.Name()]
			listed := strings.Fields(d.warned + " " + d.refused + " " + d.applies + " " + d.internal)
			if len(listed) > typ.NumField() {
				t.Errorf("%s has decisions for more fields than exist", typ.Name())
			}
			for _, f := range reflect.VisibleFields(typ) {
				if !slices.Contains(listed, f.Name) {
					t.Errorf("%s.%s has no decision: if it can be ignored, add a rule or an entry in zeroMeansUnset; then list it", typ.Name(), f.Name)
				}
				if !slices.Contains(strings.Fields(d.internal), f.Name) {
					queue = append(queue, f.Type)
				}
			}
		default:
		}
	}
}
