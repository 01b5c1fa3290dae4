package controlsim_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// This file is the model of what the user asked for. It uses no production code.

type defect int

const (
	crashes      defect = iota + 1 // fails its health check
	servesErrors                   // is healthy, but breaches the metric
)

type commit struct {
	number int
	defect defect
}

func (c commit) sha() string { return fmt.Sprintf("%040x", c.number) }

// version is what a machine runs. The zero value is nothing.
type version struct {
	commit
	secret int
}

func (v version) String() string {
	if v == (version{}) {
		return "nothing"
	}
	return fmt.Sprintf("v%d%s/secret%d", v.number, [...]string{"", "(crashes)", "(errors)"}[v.defect], v.secret)
}

// intent is the outcome that a user asks for. A deployment pushes a version, a rollback pops one.
type intent struct {
	history []version // never modified in place
	stopped bool
}

func (i intent) current() version {
	if i.stopped || len(i.history) == 0 {
		return version{}
	}
	return i.history[len(i.history)-1]
}

func (i intent) deploy(v version) intent {
	return intent{history: slices.Compact(append(slices.Clone(i.history), v))}
}

func (i intent) stop() intent { return intent{history: i.history, stopped: true} }

// rollback goes back one version. If there is none, the result's current version is zero.
func (i intent) rollback() intent { return intent{history: i.history[:max(0, len(i.history)-1)]} }

// waveSize returns how many of n machines a wave such as "10%" or "2" has.
func waveSize(wave string, n int) (int, error) {
	text, percent := strings.CutSuffix(wave, "%")
	size, err := strconv.Atoi(text)
	if percent {
		size = (size*n + 99) / 100
	}
	return min(size, n), err
}
