package appfile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"

	"github.com/starlingdeploy/starling/internal/config/cron"
	"github.com/starlingdeploy/starling/internal/config/hclfile"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// appFile is an app file as HCL spells it. Durations and percentages are text there.
type appFile struct {
	Apps []appBlock `hcl:"app,block"`
}

type appBlock struct {
	Name   string       `hcl:"name,label"`
	Home   string       `hcl:"home,optional"`
	Source *sourceBlock `hcl:"source,block"`
	Build  *buildBlock  `hcl:"build,block"`
	Deploy *deployBlock `hcl:"deploy,block"`

	Labels map[string]string `hcl:"labels,optional"`

	Environments []environmentBlock `hcl:"environment,block"`
}

type sourceBlock struct {
	Git    string `hcl:"git,optional"`
	Branch string `hcl:"branch,optional"`

	Paths *[]string `hcl:"paths,optional"`

	Image       string `hcl:"image,optional"`
	ImageSecret string `hcl:"image_secret,optional"`
}

type buildBlock struct {
	Command  []string          `hcl:"command,optional"`
	Output   string            `hcl:"output,optional"`
	Timeout  string            `hcl:"timeout,optional"`
	Network  bool              `hcl:"network,optional"`
	MemoryMB int64             `hcl:"memory_mb,optional"`
	Workers  string            `hcl:"workers,optional"`
	DiskMB   int64             `hcl:"disk_mb,optional"`
	Env      map[string]string `hcl:"env,optional"`
	Secrets  []string          `hcl:"secrets,optional"`

	Image       string `hcl:"image,optional"`
	ImageSecret string `hcl:"image_secret,optional"`

	Dockerfile    string            `hcl:"dockerfile,optional"`
	Context       string            `hcl:"context,optional"`
	Target        string            `hcl:"target,optional"`
	Args          map[string]string `hcl:"args,optional"`
	ImageRegistry string            `hcl:"image_registry,optional"`
}

type containerBlock struct {
	Entrypoint   []string          `hcl:"entrypoint,optional"`
	User         string            `hcl:"user,optional"`
	DataDir      string            `hcl:"data_dir,optional"`
	NoInit       bool              `hcl:"no_init,optional"`
	Port         int               `hcl:"port,optional"`
	Ports        map[string]int    `hcl:"ports,optional"`
	Volumes      map[string]string `hcl:"volumes,optional"`
	ShareVolumes bool              `hcl:"share_volumes,optional"`
	ShmMB        int               `hcl:"shm_mb,optional"`
}

type deployBlock struct {
	Targets  string   `hcl:"targets,optional"`
	Run      []string `hcl:"run,optional"`
	Deadline string   `hcl:"deadline,optional"`
	Keep     int      `hcl:"keep,optional"`

	Processes []processBlock `hcl:"process,block"`
	Jobs      []jobBlock     `hcl:"job,block"`

	Env       map[string]string `hcl:"env,optional"`
	EnvFor    []envForBlock     `hcl:"env_for,block"`
	Port      int               `hcl:"port,optional"`
	Ports     map[string]int    `hcl:"ports,optional"`
	Drain     string            `hcl:"drain,optional"`
	Alone     bool              `hcl:"alone,optional"`
	ListenFDs bool              `hcl:"listen_fds,optional"`

	DeregisterDelay string       `hcl:"deregister_delay,optional"`
	Hosts           []string     `hcl:"hosts,optional"`
	Sticky          bool         `hcl:"sticky,optional"`
	User            string       `hcl:"user,optional"`
	Limits          *limitsBlock `hcl:"limits,block"`

	Assets         map[string]string `hcl:"assets,optional"`
	WithdrawAssets []string          `hcl:"withdraw_assets,optional"`

	Switch        string      `hcl:"switch,optional"`
	ListenAddress string      `hcl:"listen_address,optional"`
	Proxy         *proxyBlock `hcl:"proxy,block"`
	StopScope     string      `hcl:"stop_scope,optional"`
	Defaults      int         `hcl:"defaults,optional"`

	Secrets     []string `hcl:"secrets,optional"`
	SecretFiles []string `hcl:"secret_files,optional"`

	Provenance *provenanceBlock `hcl:"provenance,block"`

	Container     *containerBlock `hcl:"container,block"`
	Architectures []string        `hcl:"architectures,optional"`

	SystemdUnit string        `hcl:"systemd_unit,optional"`
	StopSignal  string        `hcl:"stop_signal,optional"`
	StopTimeout string        `hcl:"stop_timeout,optional"`
	Restart     *restartBlock `hcl:"restart,block"`
	Logs        *logsBlock    `hcl:"logs,block"`

	Health   *healthBlock   `hcl:"health,block"`
	Hooks    *hooksBlock    `hcl:"hooks,block"`
	Strategy *strategyBlock `hcl:"strategy,block"`

	Body hcl.Body `hcl:",body"` // for environments to lay theirs over
}

type provenanceBlock struct {
	Signers  []string `hcl:"signers,optional"`
	BuiltFor []string `hcl:"built_for,optional"`
}

type healthBlock struct {
	HTTP         string   `hcl:"http,optional"`
	TCP          string   `hcl:"tcp,optional"`
	Exec         []string `hcl:"exec,optional"`
	Interval     string   `hcl:"interval,optional"`
	Timeout      string   `hcl:"timeout,optional"`
	HealthyAfter string   `hcl:"healthy_after,optional"`
	Deadline     string   `hcl:"deadline,optional"`

	Headers      map[string]string `hcl:"headers,optional"`
	RestartAfter string            `hcl:"restart_after,optional"`
}

type strategyBlock struct {
	Gate             string        `hcl:"gate,optional"`
	Waves            []string      `hcl:"waves,optional"`
	Regions          [][]string    `hcl:"regions,optional"`
	Bake             string        `hcl:"bake,optional"`
	MaxFailed        string        `hcl:"max_failed,optional"`
	MaxUnavailable   string        `hcl:"max_unavailable,optional"`
	AwaitVisitors    *bool         `hcl:"await_visitors,optional"`
	MinHealthyTime   string        `hcl:"min_healthy_time,optional"`
	ProgressDeadline string        `hcl:"progress_deadline,optional"`
	Freeze           []freezeBlock `hcl:"freeze,block"`
	Queue            string        `hcl:"queue,optional"`
	AutoRevert       *bool         `hcl:"auto_revert,optional"`
	Approval         bool          `hcl:"approval,optional"`
	ApprovalPlan     bool          `hcl:"approval_plan,optional"`

	Approvers *approversBlock `hcl:"approvers,block"`
	Metrics   []metricBlock   `hcl:"metric,block"`
	Traffic   *trafficBlock   `hcl:"traffic,block"`
}

type approversBlock struct {
	Count     int      `hcl:"count,optional"`
	Groups    []string `hcl:"groups,optional"`
	Submitter bool     `hcl:"submitter,optional"`

	ExcludePusher bool `hcl:"exclude_pusher,optional"`
	Stop          bool `hcl:"stop,optional"`
}

type freezeBlock struct {
	Name  string   `hcl:"name,label"`
	Days  []string `hcl:"days,optional"`
	From  string   `hcl:"from"`
	To    string   `hcl:"to,optional"`
	Zone  string   `hcl:"zone,optional"`
	Until string   `hcl:"until,optional"`
}

// Parse reads the apps of an app file; name is for messages, which carry line and column.
func Parse(name string, src []byte) ([]starling.App, error) {
	var file appFile
	parsed, err := hclfile.Decode(name, src, &file)
	if err != nil {
		return nil, err
	}
	if len(file.Apps) == 0 {
		return nil, fmt.Errorf("%s: has no app block", name)
	}
	defined := map[string]bool{}
	for i, b := range file.Apps {
		if defined[b.Name] {
			return nil, fmt.Errorf("%s: app %q is defined twice: remove or rename one", placeInApp(parsed, i, nil), b.Name)
		}
		defined[b.Name] = true
	}
	clear(defined)
	var apps []starling.App
	for i := range file.Apps {
		own, err := file.Apps[i].apps(parsed, i)
		if err != nil {
			return nil, err
		}
		if j := slices.IndexFunc(own, func(a starling.App) bool { return defined[a.Name] }); j >= 0 {
			return nil, fmt.Errorf("%s: app %q is defined twice, because an environment's app is named APP-NAME: rename one", placeInApp(parsed, i, nil), own[j].Name)
		}
		for j := range own {
			defined[own[j].Name] = true
		}
		apps = append(apps, own...)
	}
	return apps, nil
}

// placeInApp returns FILE:LINE of the field that err is about, or else of the file's app number i.
func placeInApp(f *hclfile.File, i int, err error) string {
	path := fmt.Sprintf("app[%d]", i)
	if wrong, ok := errors.AsType[*starling.FieldError](err); ok {
		path += "." + wrong.Field
	}
	return f.Place(path)
}

// durations collects the errors of several texts, so that the first one is told.
type durations struct{ errs []error }

func (d *durations) read(field, text string) starling.Duration {
	var v starling.Duration
	if text == "" {
		return 0
	}
	if err := v.UnmarshalText([]byte(text)); err != nil {
		d.errs = append(d.errs, starling.Invalidf(field, "%v", err))
	}
	return v
}

func (b *appBlock) app() (starling.App, error) {
	var d durations
	app := starling.App{Name: b.Name, Home: b.Home, Labels: b.Labels}
	if s := b.Source; s != nil {
		app.Source = starling.SourceSpec(*s)
	}
	if s := b.Build; s != nil {
		app.Build = &starling.BuildSpec{
			Command: s.Command, Output: s.Output, Timeout: d.read("build.timeout", s.Timeout),
			Network: s.Network, MemoryMB: s.MemoryMB, DiskMB: s.DiskMB, Env: s.Env, Secrets: s.Secrets, Workers: s.Workers,
			Image: s.Image, ImageSecret: s.ImageSecret, ImageRegistry: s.ImageRegistry,
			Dockerfile: s.Dockerfile, Context: s.Context, Target: s.Target, Args: s.Args,
		}
	}
	app.Deploy = cmp.Or(b.Deploy, &deployBlock{}).spec(&d)
	if err := errors.Join(d.errs...); err != nil {
		return app, err
	}
	app.Complete()
	app.Deploy.Targets = starling.CommonTargets(app.Deploy.Targets) // as servers keep it
	err := cmp.Or(app.Admit(), cron.Check(&app.Deploy))
	return app, err
}

func (b *deployBlock) spec(d *durations) starling.DeploySpec {
	out := starling.DeploySpec{
		Targets: b.Targets, Run: b.Run, Deadline: d.read("deploy.deadline", b.Deadline), Keep: b.Keep,
		Container: (*starling.Container)(b.Container), Architectures: b.Architectures,
	}
	b.running(&out, d)
	b.surroundings(&out, d)
	out.Health = b.Health.health("deploy.health", d)
	out.Processes, out.Jobs = processesOf(b.Processes, d), jobsOf(b.Jobs, d)
	if p := b.Provenance; p != nil {
		out.Provenance = &starling.ProvenanceDemand{Required: true, Signers: p.Signers, BuiltFor: p.BuiltFor}
	}
	if h := b.Hooks; h != nil {
		out.Hooks = h.hooks(d)
	}
	out.Strategy = cmp.Or(b.Strategy, &strategyBlock{}).strategy(d)
	return out
}

func (h *healthBlock) health(field string, d *durations) *starling.Health {
	if h == nil {
		return nil
	}
	return &starling.Health{
		HTTP: h.HTTP, TCP: h.TCP, Exec: h.Exec,
		Interval:     d.read(field+".interval", h.Interval),
		Timeout:      d.read(field+".timeout", h.Timeout),
		HealthyAfter: d.read(field+".healthy_after", h.HealthyAfter),
		Deadline:     d.read(field+".deadline", h.Deadline),
		Headers:      h.Headers,
		RestartAfter: d.read(field+".restart_after", h.RestartAfter),
	}
}

func (s *strategyBlock) strategy(d *durations) starling.Strategy {
	out := starling.Strategy{
		Gate: starling.Gate(s.Gate), Waves: s.Waves, Regions: s.Regions, Bake: d.read("deploy.strategy.bake", s.Bake), MaxFailed: s.MaxFailed,
		MaxUnavailable: s.MaxUnavailable, AwaitVisitors: s.AwaitVisitors != nil && *s.AwaitVisitors,
		MinHealthyTime:   d.read("deploy.strategy.min_healthy_time", s.MinHealthyTime),
		ProgressDeadline: d.read("deploy.strategy.progress_deadline", s.ProgressDeadline),
		Queue:            starling.Queue(cmp.Or(s.Queue, string(starling.QueueLatest))), AutoRevert: s.AutoRevert == nil || *s.AutoRevert, Approval: s.Approval, ApprovalPlan: s.ApprovalPlan,
		Approvers: (*starling.Approvers)(s.Approvers),
	}
	out.Metrics, out.Traffic = metricsOfBlocks(s.Metrics, d), s.Traffic.analysis(d)
	out.DisableStated(s.AwaitVisitors, s.Traffic != nil && s.Traffic.Watch != "")
	if t := s.Traffic; t != nil && t.Compare != nil && !*t.Compare {
		out.Disabled = append(out.Disabled, starling.ProtectionCompare)
	}
	for _, f := range s.Freeze {
		out.Freeze = append(out.Freeze, starling.Freeze(f))
	}
	return out
}
