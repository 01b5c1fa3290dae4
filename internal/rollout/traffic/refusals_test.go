package traffic

import (
	"regexp"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// readyAfter answers probes with a result until some age.
func readyAfter(ready time.Duration, until Result) behaviour {
	return func(path string, age time.Duration) (Result, time.Duration) {
		if path == probePath && age < ready {
			return until, time.Millisecond
		}
		return normal(path, age)
	}
}

func TestWarmUpsLoginsAndProbes(t *testing.T) {
	const wait = starling.LowTrafficWait
	login := answers(ClientError, probePath)
	for name, c := range map[string]struct {
		site
		want string
	}{
		"warms up":                      {site{fresh: readyAfter(50*time.Second, Failed), namedProbes: true}, "health checks"},
		"warms up with logged probes":   {site{fresh: readyAfter(50*time.Second, Failed), rate: 30}, "health checks"},
		"warms up with 404":             {site{fresh: readyAfter(50*time.Second, Unrecognized), rate: 30}, "health checks"},
		"warms up for long":             {site{fresh: readyAfter(time.Hour, Failed), namedProbes: true, rate: 30}, "health checks"},
		"warms up past the deadline":    {site{fresh: readyAfter(time.Hour, Failed), namedProbes: true, deadline: 25 * time.Second}, "deadline"},
		"never knows the probes":        {site{fresh: readyAfter(time.Hour, Unrecognized)}, "health checks"},
		"login":                         {site{fresh: login, rate: 3}, "4xx"},
		"login for probes too":          {site{fresh: answers(ClientError), rate: 3}, "4xx|health checks"},
		"login, waiting for traffic":    {site{fresh: login, rate: 30, lowTraffic: wait}, "4xx"},
		"login, short deadline":         {site{fresh: login, rate: 100, deadline: 30 * time.Second}, "4xx"},
		"404, short deadline":           {site{fresh: answers(Unrecognized, probePath), rate: 30, deadline: 30 * time.Second}, "4xx"},
		"5xx, short deadline":           {site{fresh: answers(Failed, probePath), rate: 2, deadline: 30 * time.Second}, "^wave 1"},
		"load on the health path":       {site{fresh: normal, probeLoad: 100, lowTraffic: wait}, "deadline"},
		"the same, with a few visitors": {site{fresh: normal, probeLoad: 100, rate: 1, deadline: 40 * time.Second}, "deadline"},
		"the same, and they fail":       {site{fresh: answers(Failed, probePath), probeLoad: 100, rate: 1, lowTraffic: wait}, "^wave 1: .*fails"},
		"load that fails":               {site{fresh: answers(Failed), probeLoad: 100, lowTraffic: wait}, "health checks"},
		"only a balancer, waiting":      {site{fresh: normal, namedProbes: true, lowTraffic: wait}, "deadline"},
	} {
		t.Run(name, func(t *testing.T) {
			s := c.site
			s.old, s.before, s.after = normal, []string{"/"}, []string{"/"}
			for s.machines = 1; s.machines <= 2; s.machines++ {
				if harm, took := s.deploy(1); !regexp.MustCompile(c.want).MatchString(harm) {
					t.Errorf("%d machines: %q after %s, want %q", s.machines, harm, took, c.want)
				}
			}
		})
	}
}

// answersEvery gives every nth visitor a result.
func answersEvery(n int, r Result, otherwise behaviour) behaviour {
	visitors := 0
	return func(path string, age time.Duration) (Result, time.Duration) {
		if path != probePath {
			if visitors++; visitors%n == 0 {
				return r, time.Millisecond
			}
		}
		return otherwise(path, age)
	}
}

func TestUsualRefusalsAreNoOutage(t *testing.T) {
	for name, c := range map[string]struct {
		old, fresh behaviour
		want       string
	}{
		"the same":        {answersEvery(5, ClientError, normal), answersEvery(5, ClientError, normal), "^$"},
		"slower":          {answersEvery(5, ClientError, normal), answersEvery(5, ClientError, takesTimes(10)), "latency|slower"},
		"failing":         {answersEvery(5, ClientError, normal), answersEvery(5, ClientError, answersEvery(12, Failed, normal)), "error|fail"},
		"ends the outage": {answersEvery(2, ClientError, normal), takesTimes(10), "^$"},
	} {
		s := site{old: c.old, fresh: c.fresh, machines: 2, rate: 100, before: []string{"/"}, after: []string{"/"}}
		if harm, _ := s.deploy(1); !regexp.MustCompile(c.want).MatchString(harm) {
			t.Errorf("%s: %q, want %q", name, harm, c.want)
		}
	}
}

// atFirst gives every visitor a result until some age.
func atFirst(r Result, until time.Duration) behaviour {
	return func(path string, age time.Duration) (Result, time.Duration) {
		if path != probePath && age < until {
			return r, time.Millisecond
		}
		return normal(path, age)
	}
}

func TestWhatAnySwitchCausesFailsNoRelease(t *testing.T) {
	mostly := func(r Result) behaviour { return answersEvery(5, Served, answers(r, probePath)) }
	for name, c := range map[string]struct {
		fresh behaviour
		want  string
	}{
		"sessions are lost for a moment": {atFirst(ClientError, 10*time.Second), "^$"},
		"most are lost for a moment":     {answersEvery(5, Served, atFirst(ClientError, SessionsReturn-time.Second)), "^$"},
		"sessions never return":          {atFirst(ClientError, time.Hour), "^wave 1: .*4xx"},
		"most sessions never return":     {mostly(ClientError), "^wave 1: .*4xx"},
		"pages answer 404 for as long":   {atFirst(Unrecognized, 10*time.Second), "^wave 1: .*4xx"},
		"other releases' assets":         {answersEvery(2, Foreign, answersEvery(2, Foreign, normal)), "^$"},
		"those, and its pages are 404":   {answersEvery(5, Unrecognized, answers(Foreign, probePath)), "^wave 1: .*4xx"},
	} {
		for _, rate := range []float64{15, 100} {
			s := site{old: normal, fresh: c.fresh, machines: 3, rate: rate, before: []string{"/"}, after: []string{"/"}}
			if harm, took := s.deploy(1); !regexp.MustCompile(c.want).MatchString(harm) {
				t.Errorf("%s, %v visitors a second: %q after %s, want %q", name, rate, harm, took, c.want)
			}
		}
	}
}
