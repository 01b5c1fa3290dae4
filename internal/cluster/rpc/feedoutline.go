package rpc

import (
	"encoding/json"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Outline is Feed for a machine, which runs few of the apps. It leaves out the goals' environment variables, which take most
// of their memory and of the garbage collector's time. Complete restores them. Logs that are derived from each other must
// all use the same one of Feed and Outline.
func (l FeedLog) Outline() (*Feed, error) {
	return l.parse(func(g *starling.Goal) {
		for ; g != nil; g = g.Baseline {
			g.Deploy.Env = nil
		}
	})
}

// Complete returns the whole of a goal from Outline.
func (l FeedLog) Complete(outline *starling.Goal) (whole *starling.Goal, err error) {
	at, found := findGoal(l.goals, outline.App)
	if !found { // an Empty log is parsed whole
		return outline, nil
	}
	if whole = l.goals[at].whole.Load(); whole != nil {
		return whole, nil
	}
	if err := json.Unmarshal(l.goals[at].text, &whole); err != nil {
		return nil, err
	}
	l.goals[at].whole.Store(whole)
	return whole, nil
}
