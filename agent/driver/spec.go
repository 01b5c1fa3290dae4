package driver

import (
	"context"
	"log/slog"
	"slices"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Spec is a release as a driver runs it on this machine.
type Spec struct {
	Goal  *starling.Goal
	Parts []Part
	Dir   string // the release's files
	User  string // see proc.LookUpUser
	// Launcher runs the release's commands in a container. Nil: they run on the host.
	Launcher Launcher
	// Literal is passed to starling.DeploySpec.EscapeLiterals.
	Literal map[string]bool
	// Tree is the process tree of the pre-hook, which the main part joins. Zero: a new one.
	Tree uint64

	// Accepted is set if the release has passed its trial before.
	Accepted bool
	// Since is an earlier generation, from which on Adopt also takes processes for this release.
	Since starling.Generation
	// SecretsErr is why Parts lack their secrets. Adopt then keeps what runs, but starts nothing.
	SecretsErr error
	// Previous is the spec in force for the release that Replace stops.
	Previous *starling.DeploySpec
	// Unchanged names the parts that Replace may leave running, because this release runs them in the same way.
	Unchanged []string
	// Reverts is set if the release that Replace stops has failed, and this one ran before it. It then gets the
	// clients after its first successful check, and completes its trial while it serves them.
	Reverts bool

	Output  *applog.File
	Log     *slog.Logger
	Secrets func() []byte // lines to mask in the output
	Changed func()        // the status has changed
	Crashed func()        // an accepted release has exited by itself
	// Checked gets the result of each health check of a part that is starting. It may be nil.
	Checked func(part string, err error)

	// Verify repairs the release's files. Drivers call it before they start an accepted release.
	Verify func(context.Context) error
	// Patience bounds Replace's waits for the previous release. It outlasts an interrupted activation.
	Patience context.Context
	// Life ends when the agent exits.
	Life context.Context
}

// Launcher rewrites commands so that they run in a release's container image.
type Launcher interface {
	// Service starts a container whose entrypoint gets the command, or the image's own if that is empty.
	// forward maps ports of the host's loopback address to those of its private network, if it has one.
	Service(c proc.Command, d *starling.DeploySpec, forward map[int]int) proc.Command
	// OneOff runs the command in a new container, without the entrypoint.
	OneOff(c proc.Command) proc.Command
	// Beside runs the command in the container of the service whose first process is pid.
	Beside(c proc.Command, pid int) proc.Command
	// Env returns the variables that the image defines.
	Env() map[string]string
	// SharedDirs returns the directories of the host that its containers can write.
	SharedDirs() []string
	// ExclusiveVolume returns a VOLUME of the image that two releases must not use at once, or "".
	ExclusiveVolume() string
	// ExposedPorts returns the TCP ports that the image declares, in ascending order.
	ExposedPorts() []int
	// Refresh passes changes of the host's name resolution on to the service whose first process is pid.
	Refresh(pid int) error
}

// Part is one process of a release, or a copy of one.
type Part struct {
	Name    string         // see starling.Part; empty: the whole release
	Process string         // Name without the copy's number
	Copy    int            // from 1 on
	Goal    *starling.Goal // as if the part were the whole release
	Env     proc.Env
	Main    bool           // hooks and one-off commands get its environment
	Serves  bool           // it is meant to be reached
	Ports   map[string]int // its public ports by name; $PORT has the name ""
	// CopyPorts reach this copy alone through the proxy, by the names of Ports. Nil if it has none.
	CopyPorts map[string]int
	// EnvWith returns Env as it would be with other ports.
	EnvWith func(ports map[string]int) (proc.Env, error)
}

// MainOf returns the part in whose environment hooks run.
func MainOf(parts []Part) *Part {
	return &parts[slices.IndexFunc(parts, func(p Part) bool { return p.Main })]
}

// Hook is a command that runs to its end.
type Hook struct {
	Name string // for errors
	Argv []string
	Tree uint64 // its process tree; zero: a new one
	// Running is set if the release already runs in Tree.
	Running bool
}

// Command returns how to run argv with env in the release's directory, as its user.
func (s *Spec) Command(d *starling.DeploySpec, argv []string, env proc.Env) proc.Command {
	argv, _ = env.Argv(d.EscapeLiterals(argv, s.Literal)) // names that are not set were refused, or are meant literally
	return proc.Command{Argv: argv, Dir: s.Dir, Env: env.List(), User: s.User, Log: s.Log, Secrets: s.Secrets()}
}

// Checker returns the health check of a part that runs with env. If it is nil, the part only has to stay up for health.SettleTime.
func (s *Spec) Checker(p *Part, env proc.Env) *health.Checker {
	d := &p.Goal.Deploy
	if d.Health != nil {
		check := *d.Health
		check.Exec = d.EscapeLiterals(check.Exec, s.Literal)
		c := &health.Checker{Spec: check, Dir: s.Dir, Env: env, User: s.User, Secrets: s.Secrets(), Owner: &health.PortOwnerCheck{Env: env}}
		if s.Checked != nil {
			c.Awaited = func(err error) { s.Checked(p.Name, OfPart(p.Name, err)) }
		}
		return c
	}
	if least := d.Strategy.MinHealthyTime; least.D() > health.SettleTime {
		return health.Running(least)
	}
	return nil
}

// LogOf returns the logger for one part.
func (s *Spec) LogOf(p *Part) *slog.Logger {
	log := s.Log.With("generation", p.Goal.Generation.String(), "artifact", p.Goal.Artifact.Short())
	if p.Name != "" {
		log = log.With("process", p.Name)
	}
	return log
}

// VerifyOrLog is Verify for releases that are better started damaged than not at all.
func (s *Spec) VerifyOrLog(ctx context.Context) {
	if err := s.Verify(ctx); err != nil && ctx.Err() == nil {
		s.Log.Error("the release's files differ from its manifest", "error", err)
	}
}
