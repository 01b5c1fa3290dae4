package controlsim

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Host is a simulated machine's clock, disk and processes.
type Host interface {
	Now() time.Time
	// Await calls done when an effect has taken its time, which may be at once. It never does after a crash.
	Await(work appstate.Effect, done func())
	// Perform applies an effect whose time is over. Only a Download or an Activate may fail.
	Perform(work appstate.Effect) *appstate.Problem
	// Report receives the app's latest report.
	Report(starling.MachineReport)
}

// Processes stands in for the driver of a Host whose releases can fail after they have started.
type Processes interface {
	// Observe returns the health of the release that has the clients.
	Observe() appstate.Observation
	// Conclude adds to the result of an activation what only the driver knows, such as whether the previous release fails too.
	Conclude(*appstate.Switched)
}

// App runs the agent's own decisions for one app on a Host. It has no rules of its own.
type App struct {
	Node      starling.Node
	Host      Host
	Processes Processes // nil: a release that has started stays healthy

	record    appstate.Record     // on disk
	dataSince starling.Generation // on disk

	state      *appstate.State // nil: the machine does not know the app
	events     []appstate.Event
	running    *starling.Goal
	activation *appstate.Activate
	download   *appstate.Download
	reported   starling.MachineReport
}

// Offer passes a goal from the servers.
func (a *App) Offer(g *starling.Goal, standing appstate.Standing) {
	offer := appstate.Offered{Goal: g, Standing: standing, DataSince: a.dataSince}
	if a.state == nil && offer.Concerns(&a.Node) {
		a.state = appstate.New(appstate.NewRecord(), a.Node, false)
	}
	if standing.Drained {
		a.step(standing, offer)
	} else {
		a.step(offer, standing)
	}
}

// OfferStaging passes the app's staging goal, which may be nil, in the feed with an index.
func (a *App) OfferStaging(g *starling.Goal, index uint64) {
	a.step(appstate.StagingOffered{Goal: g, Index: index}, appstate.StagingAllowed(true))
}

// Restart continues from the disk after a crash.
func (a *App) Restart() {
	*a = App{Node: a.Node, Host: a.Host, Processes: a.Processes, record: a.record, dataSince: a.dataSince}
	if a.record.Goal != nil {
		a.state = appstate.New(a.record, a.Node, false)
		a.step(appstate.Reconcile{})
	}
}

// Tick is the agent's timer, which fires about once a second.
func (a *App) Tick() { a.step(appstate.Tick{}) }

// Crashed reports the exit of a process that was started for a goal and had become healthy.
func (a *App) Crashed(g *starling.Goal) { a.step(appstate.Crashed{Goal: g}) }

// Publish reports the app's status. Call it when the health of Processes has changed.
func (a *App) Publish() {
	if a.state != nil {
		a.observe()
		a.begin(appstate.Publish{})
	}
}

func (a *App) observe() {
	var observed appstate.Observation
	if a.Processes != nil {
		observed = a.Processes.Observe()
	} else if a.running != nil {
		observed.Health = appstate.Up
	}
	a.state.Observe(observed)
}

func (a *App) step(events ...appstate.Event) {
	nested := len(a.events) > 0
	if a.events = append(a.events, events...); nested {
		return
	}
	for ; len(a.events) > 0 && a.state != nil; a.events = a.events[1:] {
		a.observe()
		for _, e := range a.state.Step(a.Host.Now(), a.events[0]) {
			a.begin(e)
		}
	}
	a.events = nil
}

func (a *App) begin(effect appstate.Effect) {
	switch e := effect.(type) {
	case appstate.Log, appstate.Measure:
	case appstate.Publish:
		a.publish(a.state.Status())
		if m, staged := a.state.StagingStatus(); staged {
			a.Host.Report(m)
		}
	case appstate.Forget:
		a.state = nil
		a.publish(a.reported, appstate.DropReport)
	case appstate.Adopt:
		a.running = e.Goal
		a.Host.Perform(e)
	case appstate.Activate:
		a.activate(&e)
	case appstate.Cancel:
		if a.activation != nil {
			a.activation = nil
			a.Host.Perform(e)
			a.switched(appstate.Switched{Running: a.running, Interrupted: true, Problem: &appstate.Problem{Text: e.Cause}})
		}
	case appstate.Download:
		a.fetch(&e)
	case appstate.CancelDownload:
		if a.download != nil {
			a.download = nil
			a.step(appstate.DownloadEnded{})
		}
	default:
		a.Host.Await(e, func() {
			a.Host.Perform(e)
			a.step(a.succeed(e))
		})
	}
}

func (a *App) activate(e *appstate.Activate) {
	a.activation = e
	a.Host.Await(*e, func() {
		if a.activation != e {
			return
		}
		problem := a.Host.Perform(*e)
		if a.activation = nil; problem == nil {
			a.running = e.Goal
		}
		a.switched(appstate.Switched{Running: a.running, Problem: problem, Started: true})
	})
}

func (a *App) switched(result appstate.Switched) {
	if a.Processes != nil {
		a.Processes.Conclude(&result)
	}
	a.running = result.Running
	a.step(result)
}

func (a *App) fetch(e *appstate.Download) {
	if a.download = e; !e.Recycle.IsZero() {
		a.begin(appstate.Remove{Artifact: e.Recycle})
	}
	a.Host.Await(*e, func() {
		if a.download == e {
			a.download = nil
			a.step(appstate.Downloaded{Problem: a.Host.Perform(*e)}, appstate.DownloadEnded{})
		}
	})
}

// succeed completes an effect that cannot fail here, and returns its answer.
func (a *App) succeed(effect appstate.Effect) appstate.Event {
	switch e := effect.(type) {
	case appstate.Save:
		a.record = e.Record
		return appstate.Saved{}
	case appstate.Restore:
		a.running = e.Running
		return appstate.Restored{}
	case appstate.Stop:
		a.running = nil
		return appstate.Switched{}
	case appstate.Remove:
		return appstate.Removed{Artifact: e.Artifact}
	case appstate.SetTimer:
		return appstate.TimerFired{}
	case appstate.Purge:
		a.record, a.dataSince = appstate.Record{}, e.Goal.Generation
		return appstate.Purged{}
	}
	panic(fmt.Sprintf("the simulation has no %T", effect))
}

func (a *App) publish(m starling.MachineReport, kind appstate.ReportKind) {
	switch kind {
	case appstate.KeepReport:
		return
	case appstate.DropReport:
		if a.reported.Running.IsZero() {
			return
		}
		m = appstate.FinalReport(&a.reported)
	}
	a.reported = m
	a.Host.Report(m)
}
