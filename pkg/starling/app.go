package starling

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// Duration is a time.Duration whose text form is that of time.ParseDuration ("15m").
type Duration time.Duration

// D returns d as a time.Duration.
func (d Duration) D() time.Duration { return time.Duration(d) }

func (d Duration) String() string { return time.Duration(d).String() }

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := time.ParseDuration(string(b))
	if err != nil {
		return fmt.Errorf("duration %.40q: use a form like 90s or 15m", b)
	}
	*d = Duration(v)
	return nil
}

// App is what is deployed. Its Home region orders its releases.
type App struct {
	Name     string `json:"name"`
	Home     string `json:"home"`
	Epoch    uint64 `json:"epoch,omitempty"` // grows whenever the home moves; 0 reads as 1
	Line     string `json:"line,omitempty"`  // region among whose apps it counts when regions vote; empty: Home
	Revision uint64 `json:"revision"`        // Raft index of the last change, in the home
	// ID is assigned by the server that creates the app, and is never used again. Apps of earlier releases have none.
	ID string `json:"id,omitempty" audit:"-"`
	// FirstHome is the home in epoch 1, recorded when that epoch ends. It distinguishes apps of one name that have no ID.
	FirstHome string `json:"first_home,omitempty" audit:"-"`
	// Displaced is a region whose app of the same name this one has replaced. Applying the app clears it.
	Displaced string `json:"displaced,omitempty" audit:"-"`
	// Stub says that a restore made the spec from a machine's goal, so it has no source or labels. Applying the app clears it.
	Stub bool `json:"stub,omitempty" audit:"-"`
	// DeletedAt is when the app before it that had its name was deleted: what is older is not this one's. Deleted marks
	// the record that servers keep of one that was, without its spec.
	DeletedAt time.Time  `json:"deleted_at,omitzero"`
	Deleted   bool       `json:"deleted,omitempty"`
	Source    SourceSpec `json:"source"`
	Build     *BuildSpec `json:"build,omitempty"` // nil: prebuilt artifacts only
	Deploy    DeploySpec `json:"deploy"`
	Upkeep    Upkeep     `json:"upkeep,omitzero"`

	Labels map[string]string `json:"labels,omitempty"` // by which rules and tokens choose apps
	// LabelsAt is when the labels last changed. It is zero if they are those with which the app was created.
	LabelsAt time.Time `json:"labels_at,omitzero" audit:"-"`
	// HostsAt is set by servers: when the app first listed each of its host names.
	HostsAt map[string]time.Time `json:"hosts_at,omitempty" audit:"-"`

	Environment *Environment `json:"environment,omitempty"` // nil: it is of no family
}

// SourceSpec says where the code is.
type SourceSpec struct {
	Git    string `json:"git,omitempty"`
	Branch string `json:"branch,omitempty"`

	// Paths are the files that the build depends on, as globs; a leading ! excludes. A commit that changes none is not rebuilt.
	// It is a pointer so that SourceSpec stays comparable.
	Paths *[]string `json:"paths,omitempty"`

	// Image is the repository whose images may be deployed. ImageSecret names a secret that holds USER:PASSWORD for it.
	Image       string `json:"image,omitempty"`
	ImageSecret string `json:"image_secret,omitempty"`
}

// BuildSpec says how a commit becomes a tree of files.
type BuildSpec struct {
	Command  []string          `json:"command"`
	Output   string            `json:"output"` // directory or file, relative to the checkout
	Timeout  Duration          `json:"timeout"`
	Network  bool              `json:"network"`
	MemoryMB int64             `json:"memory_mb"`
	DiskMB   int64             `json:"disk_mb"` // checkout, caches and output together
	Env      map[string]string `json:"env,omitempty"`
	Secrets  []string          `json:"secrets,omitempty"` // given to the command as variables, by name

	// Workers selects the workers that may build the app; empty selects all. It is part of the build key, because
	// different workers may have different tools.
	Workers string `json:"workers,omitempty"`

	// Image is the command's root file system, pinned by digest. ImageSecret is as in SourceSpec.
	Image       string `json:"image,omitempty"`
	ImageSecret string `json:"image_secret,omitempty"`

	// Dockerfile replaces Command. It and Context are relative to the checkout; an empty Context is its root.
	Dockerfile string            `json:"dockerfile,omitempty"`
	Context    string            `json:"context,omitempty"`
	Target     string            `json:"target,omitempty"` // a stage; empty: the last one
	Args       map[string]string `json:"args,omitempty"`
	// ImageRegistry is the only registry of a Dockerfile's base images that receives ImageSecret.
	ImageRegistry string `json:"image_registry,omitempty"`
}

// DeploySpec says which machines run the app and how a new release reaches them.
type DeploySpec struct {
	Targets string   `json:"targets"`       // Selector text; empty selects every machine
	Run     []string `json:"run,omitempty"` // supervised child; empty: only placed on disk
	// Processes are several children in place of one, by name.
	Processes map[string]Process `json:"process,omitempty"`
	// Jobs run at set times, by name.
	Jobs map[string]ScheduledJob `json:"job,omitempty"`
	// SystemdUnit is the service that the machine's systemd runs, instead of a child. The
	// unit is the machine's own and runs what current/ holds.
	SystemdUnit string   `json:"systemd_unit,omitempty"`
	Restart     *Restart `json:"restart,omitempty"` // nil: the defaults; see RestartOrDefault
	StopSignal  string   `json:"stop_signal,omitempty"`
	// StopTimeout is what a child has to end before it is killed with its group.
	StopTimeout Duration `json:"stop_timeout,omitempty"`
	Logs        *Logs    `json:"logs,omitempty"` // nil: the defaults; see LogsOrDefault

	Env    map[string]string `json:"env,omitempty"`     // of the release's processes, hooks and checks; see Variables
	EnvFor []EnvFor          `json:"env_for,omitempty"` // on some machines; the last block wins
	// Secrets are given to the release's processes as variables, SecretFiles as files in memory, each by name.
	Secrets     []string `json:"secrets,omitempty"`
	SecretFiles []string `json:"secret_files,omitempty"`
	// SecretVersions are the values that a deployment was submitted with. In an app's spec there are none.
	SecretVersions map[string]uint64 `json:"secret_versions,omitempty"`
	// Port is where the release listens, as $PORT; 0: as the machine says, or one of its range. Ports are more, as
	// $PORT_NAME.
	Port  int            `json:"port,omitempty"`
	Ports map[string]int `json:"ports,omitempty"`
	// Hosts are the names that an ingress routes to $PORT. With Processes, they go to the one named web.
	Hosts []string `json:"hosts,omitempty"`
	// Sticky makes the ingress send each visitor to the same machine, by a cookie.
	Sticky bool `json:"sticky,omitempty"`
	// Assets are the release's public folders, by URL prefix. Every machine's proxy answers for those of all kept releases.
	Assets map[string]string `json:"assets,omitempty"`
	// WithdrawAssets are URL paths or patterns that the proxy no longer answers for.
	WithdrawAssets []string `json:"withdraw_assets,omitempty"`
	// Drain is what the release before has for its connections when the next one has taken over.
	Drain Duration `json:"drain,omitempty"`
	// DeregisterDelay is how long a machine keeps serving after it has left the endpoints for a planned stop.
	DeregisterDelay Duration `json:"deregister_delay,omitempty"`
	// Alone says that no two releases may run at once: the one before ends first.
	Alone bool `json:"alone,omitempty"`
	// ListenFDs: the program is given sockets that listen at its ports, as sd_listen_fds(3) says.
	ListenFDs bool `json:"listen_fds,omitempty"`
	// Switch is how a release replaces the previous one. Empty: see SwitchPlan.
	Switch SwitchMethod `json:"switch,omitempty"`
	// ListenAddress is the IP address of the proxy or of passed sockets. Empty: all addresses.
	ListenAddress string `json:"listen_address,omitempty"`
	Proxy         *Proxy `json:"proxy,omitempty"` // nil: the defaults
	// StopScope is who gets StopSignal: StopAll (the default) or StopMain.
	StopScope string `json:"stop_scope,omitempty"`
	// DollarEscapes is set by servers: $$ in the spec's commands means one dollar. See MarkDollarEscapes.
	DollarEscapes bool `json:"dollar_escapes,omitempty"`
	// Defaults overrides RecordedDefaults, which servers set. See DefaultsStopFirst.
	Defaults         Defaults `json:"defaults,omitempty"`
	RecordedDefaults Defaults `json:"recorded_defaults,omitempty"`

	Container *Container `json:"container,omitempty"` // nil: the artifact is a tree of files
	// Architectures are built or imported one by one, and each machine fetches its own. Empty: one artifact for all machines.
	Architectures []string `json:"architectures,omitempty"`

	// Upgrade marks the app whose artifacts are Starling's own signed binaries. `starling operator upgrade` creates it.
	Upgrade bool `json:"upgrade,omitempty"`

	User   string  `json:"user,omitempty"` // of the machine, that processes, hooks and checks run as; empty: as the machine says
	Limits *Limits `json:"limits,omitempty"`

	Provenance *ProvenanceDemand `json:"provenance,omitempty"` // nil: any artifact of the cluster may run
	// Attestation is the signed statement by which a deployment meets that demand. In an app's spec there is none.
	Attestation string `json:"attestation,omitempty"`

	Deadline Duration `json:"deadline"` // from submission to terminal phase
	Keep     int      `json:"keep"`     // releases kept on a machine for rollback
	Health   *Health  `json:"health,omitempty"`
	Hooks    Hooks    `json:"hooks"`
	Strategy Strategy `json:"strategy"`
}

// Health is a check of a running release; exactly one of HTTP, TCP and Exec is set.
// $NAME in HTTP and TCP is replaced from the environment of the release.
type Health struct {
	HTTP         string   `json:"http,omitempty"`
	TCP          string   `json:"tcp,omitempty"`
	Exec         []string `json:"exec,omitempty"`
	Interval     Duration `json:"interval"`
	Timeout      Duration `json:"timeout"`       // of one check
	HealthyAfter Duration `json:"healthy_after"` // must pass without a break for this long
	Deadline     Duration `json:"deadline"`      // to become healthy at all

	// Headers are sent with an HTTP check. $NAME in a value is replaced as in HTTP.
	Headers map[string]string `json:"headers,omitempty"`
	// RestartAfter restarts a process whose checks have failed for this long. Zero: never.
	RestartAfter Duration `json:"restart_after,omitempty"`
}

// Defaults of a spec, as a user would expect them.
const (
	DefaultBuildTimeout = 15 * time.Minute
	DefaultDeadline     = 30 * time.Minute
	MaxDeadline         = 24 * time.Hour
	DefaultKeep         = 3
	DefaultMemoryMB     = 4096
	DefaultDiskMB       = 20480
)

// Names of apps, regions and nodes: DNS labels.
var nameRE = lazyregexp.New(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// CheckName refuses anything that is not a DNS label of at most 63 bytes.
func CheckName(field, s string) error {
	if !nameRE().MatchString(s) {
		return Invalidf(field, "%.80q: use at most 63 lower-case letters, digits and dashes, starting and ending with a letter or digit", s)
	}
	return nil
}

var shaRE = lazyregexp.New(`^[0-9a-f]{40}([0-9a-f]{24})?$`)

// CheckSHA refuses anything that is not a full git object name.
func CheckSHA(s string) error {
	if !shaRE().MatchString(s) {
		return Invalidf("sha", "%.80q: want the full commit SHA, 40 or 64 lower-case hex digits (git rev-parse HEAD)", s)
	}
	return nil
}

// SetDefaults fills what the user left out.
func (a *App) SetDefaults() {
	if b := a.Build; b != nil {
		setDur(&b.Timeout, DefaultBuildTimeout)
		if b.Output == "" {
			b.Output = "."
		}
		if b.MemoryMB == 0 {
			b.MemoryMB = DefaultMemoryMB
		}
		if b.DiskMB == 0 {
			b.DiskMB = DefaultDiskMB
		}
	}
	d := &a.Deploy
	if (a.Source.Image != "" || a.BuildsDockerfile()) && d.Container == nil {
		d.Container = &Container{}
	}
	if d.Container.hasPrivateNetwork() && d.Switch == "" {
		d.Switch = SwitchProxy
	}
	setDur(&d.Deadline, DefaultDeadline)
	d.Hooks.setDefaults()
	if d.Keep == 0 {
		d.Keep = DefaultKeep
	}
	d.Health.setDefaults()
	for _, p := range d.Processes {
		p.Health.setDefaults()
	}
	s := &d.Strategy
	if s.Approvers != nil && s.Approvers.Count == 0 {
		s.Approvers.Count = 1
	}
	s.setMetricDefaults()
	s.Traffic = s.Traffic.WithDefaults()
	if s.Gate == "" {
		s.Gate = GateAllRegions
	}
	if len(s.Waves) == 0 {
		s.Waves = []string{"100%"}
	}
	if s.MaxFailed == "" {
		s.MaxFailed = "0%"
	}
}

func setDur(d *Duration, otherwise time.Duration) {
	if *d == 0 {
		*d = Duration(otherwise)
	}
}

// ValidateStored checks a spec that was accepted before, maybe by a program with other rules for
// selectors.
func (a *App) ValidateStored() error {
	if _, err := StoredSelector(a.Deploy.Targets); err != nil {
		return err
	}
	rest := *a
	rest.Deploy.Targets = ""
	return rest.Validate()
}

// Validate checks a spec after SetDefaults.
func (a *App) Validate() error {
	if err := CheckName("name", a.Name); err != nil {
		return err
	}
	if a.Home != "" {
		if err := CheckName("home", a.Home); err != nil {
			return err
		}
	}
	if err := a.validateEnvironment(); err != nil {
		return err
	}
	if err := checkLabels("labels", a.Labels); err != nil {
		return err
	}
	if strings.HasPrefix(a.Source.Git, "-") || strings.HasPrefix(a.Source.Branch, "-") {
		return Invalidf("source.git", "must not begin with a dash")
	}
	if b := a.Build; b != nil {
		switch {
		case a.Source.Git == "":
			return Invalidf("source.git", "an app with a build block needs a repository")
		case len(b.Command) == 0 && b.Dockerfile == "":
			return Invalidf("build.command", "is empty")
		case b.Timeout < Duration(time.Second) || b.Timeout > Duration(MaxDeadline):
			return Invalidf("build.timeout", "%s is not between 1s and %s", b.Timeout, MaxDeadline)
		case b.Output != "." && CheckPath(b.Output) != nil:
			return Invalidf("build.output", "%q is not a path inside the checkout", b.Output)
		case b.MemoryMB < 16 || b.DiskMB < 1:
			return Invalidf("build.memory_mb", "memory must be at least 16 MB and disk must be positive")
		}
		if err := b.validateDockerfile(); err != nil {
			return err
		}
		if _, err := a.WorkerSelector(); err != nil {
			return err
		}
		if err := validateSecretVariables("build.secrets", b.Secrets, b.Env); err != nil {
			return err
		}
	}
	if err := a.checkUpgrade(); err != nil {
		return err
	}
	if err := a.Source.validatePaths(); err != nil {
		return err
	}
	if err := a.validateImages(); err != nil {
		return err
	}
	return a.Deploy.validate()
}

func (d *DeploySpec) validate() error {
	if _, err := ParseSelector(d.Targets); err != nil {
		return err
	}
	if d.Deadline < Duration(time.Second) || d.Deadline > Duration(MaxDeadline) {
		return Invalidf("deploy.deadline", "%s is not between 1s and %s", d.Deadline, MaxDeadline)
	}
	if d.Keep < 1 || d.Keep > 20 {
		return Invalidf("deploy.keep", "%d is not between 1 and 20", d.Keep)
	}
	if err := d.validateDefaults(); err != nil {
		return err
	}
	if err := d.validatePart(); err != nil {
		return err
	}
	if err := d.Provenance.validate(); err != nil {
		return err
	}
	if err := d.validateProcesses(); err != nil {
		return err
	}
	if err := d.Hooks.validate(d.Deadline); err != nil {
		return err
	}
	if err := d.Strategy.validate(); err != nil {
		return err
	}
	if err := d.checkTraffic(); err != nil {
		return err
	}
	if err := d.checkMetrics(); err != nil {
		return err
	}
	if err := cmp.Or(d.checkAvailability(), d.checkHosts(), d.checkAssets(), d.checkProcessTargets(), d.checkJobs()); err != nil {
		return err
	}
	return d.checkTrial()
}

// BuildKey identifies what a build yields: the same app, source, spec and SHA give
// the same key, so that its artifact can be used again. Empty for apps without a build.
func (a *App) BuildKey(sha string) string {
	if a.Build == nil {
		return ""
	}
	b, err := json.Marshal(struct {
		App, Git, SHA string
		Build         *BuildSpec
		Container     bool     `json:",omitempty"`
		Architectures []string `json:",omitempty"`
		Paths         []string `json:",omitempty"`
	}{a.Name, a.Source.Git, sha, a.Build, a.Deploy.Container != nil, a.Deploy.Architectures, a.Source.PathList()})
	if err != nil {
		panic("starling: failed to marshal build spec: " + err.Error()) // plain data: unreachable
	}
	sum := sha256.Sum256(b)
	return fmt.Sprintf("%x", sum)
}
