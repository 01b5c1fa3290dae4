package rig

import "github.com/starlingdeploy/starling/bench/trial"

// Env is what the scenarios find on this computer.
type Env struct {
	Bin    string // the starling binary
	Self   string // a program that answers AnswerCommand
	Temp   string // where data goes
	Memory string // a folder in memory, where there is one
}

// StarlingBinary adds the parameter that says where the program to measure is.
func StarlingBinary(s *trial.Scenario, p *string, env Env) {
	s.Params.StringVar(p, "starling", env.Bin, "the starling `binary`")
	trial.Place(s.Params, "starling")
}

// Folder adds the parameter that says where the data goes.
func Folder(s *trial.Scenario, p *string, value string) {
	s.Params.StringVar(p, "dir", value, "the `folder` where the data goes")
	trial.Place(s.Params, "dir")
}

const Ours = "starling"

const BytesPerMbit = 125_000
