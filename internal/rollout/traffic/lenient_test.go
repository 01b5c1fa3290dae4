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

func TestOnlyStrictRulesFailWhatAGoodReleaseCanDo(t *testing.T) {
	const stays, wait = "^$", starling.LowTrafficWait
	login := answers(ClientError, probePath)
	for name, c := range map[string]struct {
		site
		lenient, strict string
	}{
		"warms up":                      {site{fresh: readyAfter(50*time.Second, Failed), namedProbes: true}, stays, "health checks"},
		"warms up with logged probes":   {site{fresh: readyAfter(50*time.Second, Failed), rate: 30}, stays, "health checks"},
		"warms up with 404":             {site{fresh: readyAfter(50*time.Second, Unrecognized), rate: 30}, stays, "health checks"},
		"warms up for long":             {site{fresh: readyAfter(time.Hour, Failed), namedProbes: true, rate: 30}, stays, "health checks"},
		"warms up past the deadline":    {site{fresh: readyAfter(time.Hour, Failed), namedProbes: true, deadline: 25 * time.Second}, stays, "deadline"},
		"never knows the probes":        {site{fresh: readyAfter(time.Hour, Unrecognized)}, "^wave 1: .*health checks", "health checks"},
		"login":                         {site{fresh: login, rate: 3}, stays, "4xx"},
		"login for probes too":          {site{fresh: answers(ClientError), rate: 3}, stays, "4xx|health checks"},
		"login, waiting for traffic":    {site{fresh: login, rate: 30, lowTraffic: wait}, stays, "4xx"},
		"login, short deadline":         {site{fresh: login, rate: 100, deadline: 30 * time.Second}, stays, "4xx"},
		"404, short deadline":           {site{fresh: answers(Unrecognized, probePath), rate: 30, deadline: 30 * time.Second}, "4xx", "4xx"},
		"5xx, short deadline":           {site{fresh: answers(Failed, probePath), rate: 2, deadline: 30 * time.Second}, "^wave 1", "^wave 1"},
		"load on the health path":       {site{fresh: normal, probeLoad: 100, lowTraffic: wait}, stays, "deadline"},
		"the same, with a few visitors": {site{fresh: normal, probeLoad: 100, rate: 1, deadline: 40 * time.Second}, stays, "deadline"},
		"the same, and they fail":       {site{fresh: answers(Failed, probePath), probeLoad: 100, rate: 1, lowTraffic: wait}, "^wave 1: .*fails", "^wave 1: .*fails"},
		"load that fails":               {site{fresh: answers(Failed), probeLoad: 100, lowTraffic: wait}, "deadline", "health checks"},
		"only a balancer, waiting":      {site{fresh: normal, namedProbes: true, lowTraffic: wait}, "deadline", "deadline"},
	} {
		t.Run(name, func(t *testing.T) {
			s := c.site
			s.old, s.before, s.after = normal, []string{"/"}, []string{"/"}
			for s.machines = 1; s.machines <= 2; s.machines++ {
				for defaults, want := range map[starling.Defaults]string{starling.Defaults4: c.lenient, starling.Defaults5: c.strict} {
					s.defaults = defaults
					if harm, took := s.deploy(1); !regexp.MustCompile(want).MatchString(harm) {
						t.Errorf("defaults %d, %d machines: %q after %s, want %q", defaults, s.machines, harm, took, want)
					}
				}
			}
		})
	}
}

func TestLenientRulesWithFewVisitors(t *testing.T) {
	failed := counts{Requests: 1, Errors: 1}
	missing := counts{Requests: 1, ClientErrors: 1, Refused: 1, Unrecognized: 1}
	fromOlderAgent := counts{Requests: 1, ClientErrors: 1, Refused: 1}
	for name, c := range map[string]struct {
		request          counts // one every 5 s
		times            int64
		deadline, within time.Duration
		want             starling.VerdictState
	}{
		"one error":                   {failed, 1, time.Hour, 20 * time.Second, starling.VerdictSkipped},
		"one 404":                     {missing, 1, time.Hour, 20 * time.Second, starling.VerdictSkipped},
		"three errors":                {failed, 3, time.Hour, 215 * time.Second, starling.VerdictSkipped},
		"two errors hold":             {failed, 2, 80 * time.Second, 80 * time.Second, starling.VerdictMeasuring},
		"three 404, short deadline":   {missing, 3, 80 * time.Second, 45 * time.Second, starling.VerdictSkipped},
		"many 404":                    {missing, 100, time.Hour, time.Minute, starling.VerdictFailed},
		"many 4xx of an unknown kind": {fromOlderAgent, 100, time.Hour, 65 * time.Second, starling.VerdictSkipped},
	} {
		start, a := time.Unix(1e9, 0), NewAnalysis("new", specWith(starling.Defaults4))
		r := starling.ReleaseTraffic{Deployment: "new", Machines: 1, Before: answered(30, time.Millisecond)}
		var v starling.MetricVerdict
		for age := time.Duration(0); !v.State.Final() && age < c.within; age += time.Second {
			a.Observe(map[string]*starling.TrafficReport{"eu": {Stream: 1, Releases: []starling.ReleaseTraffic{r}}}, start.Add(age))
			v = a.Verdict(Step{Regions: []string{"eu"}, Healthy: 1, Settled: true, Baked: true, Spare: c.deadline - age}, start.Add(age))
			if age%(5*time.Second) == 0 && r.Total.Requests < c.times {
				r.Total = r.Total.Add(c.request)
			}
		}
		if v.State != c.want {
			t.Errorf("%s: %+v, want %s", name, v, c.want)
		}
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
	for _, defaults := range []starling.Defaults{starling.Defaults4, starling.Defaults5} {
		for name, c := range map[string]struct {
			old, fresh behaviour
			want       string
		}{
			"the same":        {answersEvery(5, ClientError, normal), answersEvery(5, ClientError, normal), "^$"},
			"slower":          {answersEvery(5, ClientError, normal), answersEvery(5, ClientError, takesTimes(10)), "latency|slower"},
			"failing":         {answersEvery(5, ClientError, normal), answersEvery(5, ClientError, answersEvery(12, Failed, normal)), "error|fail"},
			"ends the outage": {answersEvery(2, ClientError, normal), takesTimes(10), "^$"},
		} {
			s := site{old: c.old, fresh: c.fresh, machines: 2, rate: 100, before: []string{"/"}, after: []string{"/"}, defaults: defaults}
			if harm, _ := s.deploy(1); !regexp.MustCompile(c.want).MatchString(harm) {
				t.Errorf("%s, defaults %d: %q, want %q", name, defaults, harm, c.want)
			}
		}
	}
}
