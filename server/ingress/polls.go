package ingress

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	stoppedAfter = time.Minute
	forgetAfter  = time.Hour // if another ingress polls: the silent one has probably been replaced
	// A client is an ingress once it has made minPolls polls, each between minPollGap and maxPollGap after the last one that
	// counted. A person's requests are too few, and a shell loop's too close together.
	minPolls     = 12
	minPollGap   = 2 * time.Second
	maxPollGap   = 30 * time.Second
	maxIngresses = 64
)

// Polls records when each client last fetched Traefik's configuration. It is never modified.
type Polls map[string]rpc.IngressPoll

// With returns p after a client's poll.
func (p Polls) With(client string, now time.Time) Polls {
	out := Polls{}
	for name, poll := range p {
		if age := now.Sub(poll.At); age <= maxPollGap || poll.Count >= minPolls && age < forgetAfter {
			out[name] = poll
		}
	}
	last, known := out[client]
	if tooSoon := last.Count < minPolls && now.Sub(last.At) < minPollGap; !tooSoon && (known || len(out) < maxIngresses) {
		out[client] = rpc.IngressPoll{At: now, Count: min(last.Count+1, minPolls)}
	}
	return out
}

// Ages returns the time since each ingress's last poll.
func (p Polls) Ages(now time.Time) map[string]time.Duration {
	ages := map[string]time.Duration{}
	for name, poll := range p {
		if poll.Count >= minPolls {
			ages[name] = max(0, now.Sub(poll.At))
		}
	}
	return ages
}

// Warnings names the ingresses that have stopped polling.
func (p Polls) Warnings(now time.Time) (out []starling.Warning) {
	ages := p.Ages(now)
	for _, name := range slices.Sorted(maps.Keys(ages)) {
		if ages[name] >= stoppedAfter {
			out = append(out, starling.Warning{
				Kind: starling.WarningIngress, Subject: name,
				Text: fmt.Sprintf("the ingress %s has not polled for %s, so its routes do not follow deployments and drains", name, ages[name].Truncate(time.Second)),
				Hint: "see Traefik's log: its token may have expired, or it needs a restart to read a new ca.pem",
			})
		}
	}
	return out
}
