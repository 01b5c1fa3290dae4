package controlsim_test

import "slices"

// This file models what users have asked for in TestRegions. It uses no production code.

// modelRelease identifies what a machine runs. The zero value is nothing.
type modelRelease struct {
	app    int // serial number of the app, not its name
	build  int
	secret int
}

// modelRequest is an unfinished deployment.
type modelRequest struct {
	id            string
	release       modelRelease
	needsApproval bool
}

// modelApp is the last app that had a name. Its slice and request are never modified in place, so a copy is a backup.
type modelApp struct {
	serial    int
	team      string
	home      string
	moves     int  // changes of home, including those of earlier apps with the name
	withoutID bool // an earlier release has created it
	hooks     bool
	secret    int
	history   []modelRelease
	stopped   bool
	deleted   bool
	open      *modelRequest
}

func (a modelApp) exists() bool { return a.serial != 0 && !a.deleted }

func (a modelApp) running() bool { return a.wanted() != modelRelease{} }

func (a modelApp) wanted() modelRelease {
	if !a.exists() || a.stopped || len(a.history) == 0 {
		return modelRelease{}
	}
	return a.history[len(a.history)-1]
}

// lastBuild returns the build that the app runs, or ran before it was stopped.
func (a modelApp) lastBuild() int {
	a.stopped = false
	return a.wanted().build
}

// completed returns the app after its open deployment has succeeded.
func (a modelApp) completed() modelApp {
	a.history, a.stopped, a.open = append(slices.Clip(a.history), a.open.release), false, nil
	return a
}

// restored returns the app after its home was restored from a backup. A restore never stops an app, replaces it with
// another one, or undoes a change of home.
func (a modelApp) restored(backup modelApp) modelApp {
	active := a.running() || a.open != nil
	if backup.exists() && backup.serial == a.serial && backup.moves == a.moves && (backup.running() || !active) {
		a = backup
	}
	a.open = nil
	return a
}
