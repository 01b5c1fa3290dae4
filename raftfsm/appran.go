package raftfsm

import "github.com/starlingdeploy/starling/pkg/starling"

// TypeAppRan names the command AppRan.
const TypeAppRan Type = "app.ran"

const maxProgramBytes = 256

// AppRan records that a user ran a one-off command for an app homed here. It only emits an event.
type AppRan struct {
	App     string `json:"app"`
	Program string `json:"program"` // without arguments, which may be secret
	Region  string `json:"region"`
	Machine string `json:"machine"`
}

func (t *tx) appRan(p *AppRan) (Result, error) {
	if _, err := t.app(p.App); err != nil {
		return Result{}, err
	}
	if err := starling.CheckName("region", p.Region); err != nil {
		return Result{}, err
	}
	if err := starling.CheckName("machine", p.Machine); err != nil {
		return Result{}, err
	}
	t.emit(starling.Event{Type: starling.EventAppRan, App: p.App, Detail: starling.Clip(p.Program, maxProgramBytes) + " on " + p.Region + "/" + p.Machine})
	return Result{}, nil
}
