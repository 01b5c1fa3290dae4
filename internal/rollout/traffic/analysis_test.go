package traffic

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func successes(n int64) counts { return answered(n, 100*time.Millisecond) }
func failures(n int64) counts  { return counts{Requests: n, Errors: n} }
func timeouts(n int64) counts  { return counts{Requests: n, Errors: n, TimedOut: n} }
func refusals(n int64) counts  { return counts{Requests: n, ClientErrors: n, Refused: n} }
func notFound(n int64) counts  { return refusals(n).Add(counts{Unrecognized: n}) }
func scans(n int64) counts     { return counts{Requests: n, ClientErrors: n} }

// percent returns 100 requests: some, and successes for the rest.
func percent(some counts) counts { return some.Add(successes(100 - some.Requests)) }

func always(c counts) second { return func(int64) (counts, int64) { return c, 0 } }

// until is first up to and including the second last.
func until(last int64, first, then second) second {
	return func(s int64) (counts, int64) {
		if s <= last {
			return first(s)
		}
		return then(s)
	}
}

func every(seconds int64, c counts) second {
	return func(s int64) (counts, int64) {
		if s%seconds != 0 {
			return counts{}, 0
		}
		return c, 0
	}
}

// trial is a wave of one machine, which switches at second 0 and reports each second.
// By default its warm-up is 30 s, its patience 60 s, and so its longest wait 210 s.
type trial struct {
	before     counts // of each machine; by default 1000 successes
	rateBefore float64
	fresh, old second // without old, there is no machine with the previous release
	traffic    starling.TrafficAnalysis
	strategy   starling.Strategy
	step       func(s *Step, second int64)
	restarts   bool  // the release's processes are replaced all the time
	seconds    int64 // after which it ends without a final verdict; by default 240
}

func unbaked(s *Step, _ int64) { s.Baked = false }

// run returns the last verdict and its second.
func (c trial) run() (v starling.MetricVerdict, s int64) {
	c.strategy.Traffic = &c.traffic
	a := NewAnalysis("new", &starling.DeploySpec{Strategy: c.strategy})
	if c.before.Requests+c.before.Probes == 0 {
		c.before = successes(1000)
	}
	totals := map[string]counts{}
	for ; ; s++ {
		now, report := time.Unix(1e9+s, 0), &starling.TrafficReport{}
		for name, serve := range map[string]second{"new": c.fresh, "old": c.old} {
			if serve != nil {
				n, waiting := serve(s)
				totals[name] = totals[name].Add(n)
				report.Releases = append(report.Releases, starling.ReleaseTraffic{
					Deployment: name, Machines: 1, Total: totals[name], Recent: n, Waiting: waiting, Before: c.before, RateBefore: c.rateBefore,
				})
			}
		}
		if c.restarts {
			a.Restart(now)
		}
		a.Observe(map[string]*starling.TrafficReport{"eu": report}, now)
		step := Step{Regions: []string{"eu"}, Healthy: 1, Settled: true, Baked: true}
		if c.step != nil {
			c.step(&step, s)
		}
		if v = a.Verdict(step, now); v.State.Final() || s == cmp.Or(c.seconds, 240) {
			return v, s
		}
	}
}

// outcomes are trials by name. want matches text such as "failed at 2s: " and the reason.
type outcomes map[string]struct {
	trial
	want string
}

func (o outcomes) check(t *testing.T) {
	t.Helper()
	for name, c := range o {
		v, s := c.run()
		if got := fmt.Sprintf("%s at %ds: %s", v.State, s, v.Reason); !regexp.MustCompile("^" + c.want).MatchString(got) {
			t.Errorf("%s: %s\nwant %s", name, got, c.want)
		}
	}
}

func TestVerdictsWithoutHarm(t *testing.T) {
	busy, quiet, none := always(successes(100)), always(successes(1)), always(counts{})
	slow := always(answered(100, time.Second))
	healthy := func(n int) func(*Step, int64) { return func(s *Step, _ int64) { s.Healthy = n } }
	waits := starling.TrafficAnalysis{LowTraffic: starling.LowTrafficWait}
	outcomes{
		"enough requests":        {trial{fresh: busy, old: busy}, `passed[^;]*$`},
		"still baking":           {trial{fresh: busy, step: unbaked, seconds: 20}, `good`},
		"still switching":        {trial{fresh: busy, step: func(s *Step, _ int64) { s.Settled = false }, seconds: 20}, `measuring.*switching`},
		"19 earlier latencies":   {trial{fresh: busy, before: successes(19)}, `passed.*latency was not judged.*none to compare`},
		"20 earlier latencies":   {trial{fresh: busy, before: successes(20)}, `passed[^;]*$`},
		"few requests":           {trial{fresh: quiet}, `skipped at 60s: too little traffic`},
		"few, and still baking":  {trial{fresh: quiet, step: unbaked, seconds: 60}, `unknown.*too little traffic`},
		"few, and it must wait":  {trial{fresh: quiet, traffic: waits, seconds: 60}, `unknown.*too little traffic`},
		"its end while it waits": {trial{fresh: quiet, traffic: waits, step: unbaked, seconds: 59}, `measuring.*until the deadline`},
		"visitors stop":          {trial{fresh: until(5, quiet, none)}, `skipped at 20s`},
		"visitors only on old":   {trial{fresh: none, old: quiet}, `skipped at 60s`},
		"no healthy machine":     {trial{fresh: busy, step: healthy(0)}, `skipped at 0s: no machine`},
		"no reports":             {trial{}, `skipped at 2s: no request counts; no data from 1 of 1 machines`},
		"some reports":           {trial{fresh: busy, step: healthy(3)}, `passed.*; no data from 2 of 3 machines`},
		"some, while measuring":  {trial{fresh: quiet, step: healthy(3), seconds: 5}, `measuring.*of at most 1m0s.*about 400$`},
		"the old one fails":      {trial{fresh: quiet, old: always(failures(1))}, `skipped.*previous release has errors too`},
		"26% failed before":      {trial{fresh: quiet, before: percent(failures(26))}, `skipped.*previous release has errors too`},
		"25% failed before":      {trial{fresh: quiet, before: percent(failures(25))}, `skipped.*too little traffic`},
		"both are slower":        {trial{fresh: slow, old: slow}, `skipped at 60s: no clear result`},
		"an outage of both":      {trial{fresh: always(failures(100)), old: always(failures(100))}, `skipped at 210s`},
	}.check(t)
}

func TestWaitsOfAWaveWithoutRequests(t *testing.T) {
	none, short := always(counts{}), successes(19)
	outcomes{
		"an unused app":         {trial{fresh: none, before: short, rateBefore: 0.19}, `skipped at 2s`},
		"less patience":         {trial{fresh: none, before: short, traffic: starling.TrafficAnalysis{Patience: starling.Duration(time.Second)}}, `skipped at 1s`},
		"20 earlier requests":   {trial{fresh: none, before: successes(20)}, `skipped at 15s`},
		"a steady earlier rate": {trial{fresh: none, before: short, rateBefore: 0.2}, `skipped at 15s`},
		"two earlier probes":    {trial{fresh: none, before: counts{Probes: 2}}, `skipped at 2s`},
		"three earlier probes":  {trial{fresh: none, before: counts{Probes: 3}}, `skipped at 15s`},
		"a probe has come":      {trial{fresh: always(counts{Probes: 1}), before: counts{Probes: 3}}, `skipped at 2s`},
	}.check(t)
}

func TestBriefWaitLastsIfAVerdictCanCome(t *testing.T) {
	brief := starling.TrafficAnalysis{Watch: starling.Duration(time.Minute)}
	outcomes{
		"8 requests a second": {trial{fresh: always(successes(8)), traffic: brief}, `skipped at 4s`},
		"9 requests a second": {trial{fresh: always(successes(9)), traffic: brief}, `passed`},
	}.check(t)
}

func TestOnlyAStepWithOtherMachinesNeedsNewEvidence(t *testing.T) {
	after20s := func(change func(*Step)) trial {
		return trial{fresh: always(successes(100)), seconds: 20, step: func(s *Step, second int64) {
			if s.Baked = false; second == 20 {
				change(s)
			}
		}}
	}
	outcomes{
		"the same machines":        {after20s(func(s *Step) { s.Index++ }), `good`},
		"more machines":            {after20s(func(s *Step) { s.Index, s.Healthy = 1, 2 }), `measuring`},
		"another region":           {after20s(func(s *Step) { s.Index, s.Regions = 1, []string{"us"} }), `measuring`},
		"a machine of it recovers": {after20s(func(s *Step) { s.Healthy++ }), `good`},
	}.check(t)
}

func TestReleasesThatFailNearlyEveryRequest(t *testing.T) {
	busy, dead := always(successes(100)), always(failures(100))
	const fails, survives = `: in region eu, nearly every request fails`, `(good|unknown|measuring)`
	outcomes{
		"from the start":          {trial{fresh: dead, old: busy}, `failed at 2s` + fails},
		"nine in ten":             {trial{fresh: always(percent(failures(90)))}, `failed at 2s` + fails},
		"ten failures are needed": {trial{fresh: always(failures(1))}, `failed at 10s` + fails},
		"later, it takes 10 s":    {trial{fresh: until(60, busy, dead), step: unbaked}, `failed at 71s` + fails},
		"later, it takes 30":      {trial{fresh: until(60, busy, always(failures(2))), step: unbaked}, `failed at 75s` + fails},
		"a burst":                 {trial{fresh: until(60, busy, until(70, dead, busy)), step: unbaked, seconds: 100}, survives},
		"24% of the old fail":     {trial{fresh: always(failures(1000)), old: always(percent(failures(24))), seconds: 3}, `failed at 2s`},
		"25% of the old fail":     {trial{fresh: always(failures(1000)), old: always(percent(failures(25))), seconds: 3}, survives},
		"timeouts while warming":  {trial{fresh: always(timeouts(100))}, `failed at 3\ds`},
		"two visitors":            {trial{fresh: until(2, always(failures(1)), always(counts{}))}, `skipped at 210s: it may be worse`},
		"three visitors":          {trial{fresh: until(3, always(failures(1)), always(counts{}))}, `failed at 210s: no request has succeeded`},
		"with little patience": {
			trial{fresh: until(2, always(failures(1)), always(counts{})), traffic: starling.TrafficAnalysis{Patience: starling.Duration(time.Second)}},
			`skipped at 120s`,
		},
		"on a broken machine": {trial{fresh: always(failures(5)), old: busy, before: failures(1000)}, `failed at 5s: .*no request has succeeded`},
		"before others switch": {
			trial{fresh: always(failures(5)), old: busy, before: failures(1000), seconds: 10, step: func(s *Step, _ int64) { s.Settled = false }},
			survives,
		},
	}.check(t)
}

func TestReleasesThatRefuseTheirVisitors(t *testing.T) {
	busy, locked := always(successes(100)), always(refusals(100))
	const fails, survives = `: in region eu, nearly every request gets 4xx`, `(good|unknown|measuring)`
	warmUp := starling.TrafficAnalysis{WarmUp: new(starling.Duration(5 * time.Second))}
	outcomes{
		"404":                         {trial{fresh: always(notFound(100)), rateBefore: 100}, `failed at 3s` + fails},
		"half of it 404":              {trial{fresh: always(notFound(50).Add(refusals(50))), rateBefore: 100}, `failed at 3s` + fails},
		"sessions get 15 s":           {trial{fresh: locked, rateBefore: 100}, `failed at 15s` + fails},
		"or a shorter warm-up":        {trial{fresh: locked, rateBefore: 100, traffic: warmUp}, `failed at 5s` + fails},
		"sessions return":             {trial{fresh: until(13, locked, busy), old: busy, rateBefore: 100, step: unbaked, seconds: 60}, `good`},
		"nine in ten":                 {trial{fresh: always(percent(notFound(90))), rateBefore: 100}, `failed at 3s` + fails},
		"ten refusals are needed":     {trial{fresh: always(notFound(1)), rateBefore: 100}, `failed at 10s` + fails},
		"ten visitors must be missed": {trial{fresh: always(notFound(100)), rateBefore: 1}, `failed at 11s` + fails},
		"or a burst must be over":     {trial{fresh: always(notFound(100))}, `failed at 31s` + fails},
		"timeouts while warming":      {trial{fresh: always(notFound(99).Add(timeouts(1))), rateBefore: 100}, `failed at 30s` + fails},
		"usual visitors are served":   {trial{fresh: always(percent(notFound(95))), rateBefore: 5, seconds: 40}, survives},
		"a flood after ten successes": {trial{fresh: until(1, always(successes(10)), always(notFound(100))), rateBefore: 100, seconds: 40}, survives},
		"half were refused before":    {trial{fresh: always(notFound(100)), old: busy, before: percent(refusals(50)), rateBefore: 100, seconds: 5}, survives},
		"the old one refuses half":    {trial{fresh: always(notFound(100)), old: always(percent(refusals(50))), rateBefore: 100, seconds: 5}, survives},
		"most pages":                  {trial{fresh: always(percent(refusals(80))), old: busy, step: unbaked}, `failed at 2\ds: .*pages that worked`},
		"most, without a comparison":  {trial{fresh: always(percent(refusals(80))), step: unbaked, seconds: 60}, survives},
		"two in five":                 {trial{fresh: always(percent(refusals(40))), old: busy, step: unbaked, seconds: 60}, `good`},
	}.check(t)
}

func TestRatesThatRise(t *testing.T) {
	busy := always(successes(100))
	slowFor := func(requests int64, d time.Duration) second { return always(percent(answered(requests, d))) }
	failing := func(n int64) second { return always(percent(failures(n))) }
	leaving := func(n int64) counts { return percent(counts{Requests: n, Canceled: n}) }
	usualErrors, usualLatency := percent(failures(30)), percent(answered(70, time.Second))
	usualErrors.UsualErrors, usualLatency.UsualLatency = 30, 100
	const fails, survives = `failed at \d+s: in region eu, `, `(good|unknown|measuring)`
	const afterWarmUp = `failed at [34]\ds: in region eu, `
	cases := outcomes{
		"3% errors":                 {trial{fresh: failing(3), old: busy}, fails + `errors have risen`},
		"0.4% errors":               {trial{fresh: always(failures(4).Add(successes(996))), old: always(successes(1000))}, `good`},
		"errors of both":            {trial{fresh: failing(10), old: failing(10)}, survives},
		"far more than the old":     {trial{fresh: failing(40), old: failing(10)}, fails + `errors have risen`},
		"a little more":             {trial{fresh: always(failures(130).Add(successes(870))), old: always(failures(100).Add(successes(900)))}, survives},
		"an outage outlasts old":    {trial{fresh: failing(30), old: until(10, failing(30), always(counts{}))}, survives},
		"errors after that outage":  {trial{fresh: until(10, failing(30), until(20, busy, failing(30))), old: until(10, failing(30), always(counts{}))}, fails + `errors`},
		"routes that always failed": {trial{fresh: always(usualErrors), old: busy}, survives},
		"errors that 4xx hid":       {trial{fresh: failing(20), before: refusals(1000)}, survives},
		"errors after a scanner":    {trial{fresh: failing(20), before: scans(800).Add(successes(200))}, fails + `errors`},
		"few errors after it":       {trial{fresh: failing(9), before: scans(800).Add(successes(200))}, survives},

		"twice as slow":             {trial{fresh: slowFor(100, 200*time.Millisecond), old: busy}, afterWarmUp + `the median`},
		"a fifth slower":            {trial{fresh: slowFor(100, 120*time.Millisecond), old: busy}, `good`},
		"less than 5 ms slower":     {trial{fresh: slowFor(100, 4*time.Millisecond), before: answered(1000, time.Millisecond)}, `good`},
		"a slow third":              {trial{fresh: slowFor(33, time.Second), old: busy}, afterWarmUp + `the slowest`},
		"a slow twentieth":          {trial{fresh: slowFor(5, time.Second), old: busy}, `good`},
		"both are slower":           {trial{fresh: slowFor(100, time.Second), old: slowFor(100, time.Second)}, survives},
		"routes that were slow":     {trial{fresh: always(usualLatency), old: busy}, `good`},
		"slow, and restarting":      {trial{fresh: slowFor(100, time.Second), old: busy, restarts: true}, `unknown.*it may be worse`},
		"slow, but ends an outage":  {trial{fresh: slowFor(100, time.Second), before: failures(100).Add(successes(900))}, `good.*ends an outage`},
		"slow, after 9% of errors":  {trial{fresh: slowFor(100, time.Second), before: failures(90).Add(successes(910))}, fails + `the median`},
		"slow, but the old is down": {trial{fresh: slowFor(100, time.Second), old: failing(100)}, `good.*ends an outage`},
		"slow during an outage":     {trial{fresh: always(failures(30).Add(answered(70, time.Second))), old: failing(30)}, survives},

		"30% give up":             {trial{fresh: always(leaving(30)), old: busy}, afterWarmUp + `more clients give up`},
		"5% give up":              {trial{fresh: always(leaving(5)), old: busy}, `good`},
		"half gave up before":     {trial{fresh: always(leaving(100)), before: leaving(50)}, fails + `more clients give up`},
		"most gave up before":     {trial{fresh: always(leaving(100)), before: leaving(51)}, survives},
		"too little is known yet": {trial{fresh: always(leaving(100)), before: successes(19)}, survives},
	}
	for name, c := range cases {
		c.step, c.seconds = unbaked, 70
		cases[name] = c
	}
	cases.check(t)
}

func TestAutomaticMaxFailedNeedsTwoMoreBlocksOfEvidence(t *testing.T) {
	c := trial{fresh: always(percent(failures(10))), old: always(successes(100))}
	_, plain := c.run()
	c.strategy.MaxFailed = starling.MaxFailedAuto
	if v, cautious := c.run(); v.State != starling.VerdictFailed || cautious != plain+4 || v.Value != "0.1" || v.Old != "0" {
		t.Errorf("%+v after %d s; without the setting, after %d s", v, cautious, plain)
	}
}

func TestReleasesThatFailManyOfFewRequests(t *testing.T) {
	half := every(10, failures(1).Add(successes(1)))
	alternating := func(s int64) (counts, int64) {
		if s%20 == 10 {
			return failures(1), 0
		}
		return every(20, successes(1))(s)
	}
	outcomes{
		"half of them":         {trial{fresh: alternating, step: func(s *Step, _ int64) { s.Spare = time.Hour }}, `failed at 75s: in region eu, errors have risen`},
		"likely at the end":    {trial{fresh: alternating}, `failed at 60s: errors have risen`},
		"suspect until then":   {trial{fresh: half, seconds: 40}, `unknown.*it may be worse.*needs more requests`},
		"half failed before":   {trial{fresh: half, before: percent(failures(50))}, `skipped at 60s: the previous release has errors too`},
		"half fail on the old": {trial{fresh: half, old: always(percent(failures(50)))}, `skipped at 60s: the previous release has errors too`},
	}.check(t)
}

func TestReleasesThatTheBalancerDrops(t *testing.T) {
	probed := counts{Probes: 30}
	unrecognized := func(n int64) second { return always(counts{Probes: 2, FailedProbes: 2, UnrecognizedProbes: n}) }
	outcomes{
		"probes fail":              {trial{fresh: unrecognized(0), before: probed}, `failed at 30s: .*health checks`},
		"visitors move":            {trial{fresh: always(counts{}), old: always(successes(20)), rateBefore: 10}, `failed at 30s: .*has moved`},
		"404 during a new warm-up": {trial{fresh: unrecognized(2), before: probed, restarts: true}, `failed at 90s: .*health checks`},
		"only half of it 404":      {trial{fresh: unrecognized(1), before: probed, restarts: true}, `skipped at 210s`},
		"404 as before":            {trial{fresh: unrecognized(2), before: counts{Probes: 30, FailedProbes: 30}, step: unbaked, seconds: 90}, `unknown`},
	}.check(t)
}

func TestUnansweredRequestsHoldAWave(t *testing.T) {
	waiting := func(open, answers int64) second {
		return func(int64) (counts, int64) { return successes(answers), open }
	}
	outcomes{
		"three":                {trial{fresh: waiting(3, 100), seconds: 20}, `passed`},
		"four":                 {trial{fresh: waiting(4, 100), seconds: 20}, `unknown.*, 4 more still unanswered`},
		"four among many":      {trial{fresh: waiting(4, 1000), seconds: 20}, `passed`},
		"without a history":    {trial{fresh: waiting(4, 100), before: successes(19), seconds: 20}, `passed`},
		"with the least one":   {trial{fresh: waiting(4, 100), before: successes(20), seconds: 20}, `unknown`},
		"a fifth was slow":     {trial{fresh: waiting(4, 100), before: percent(answered(20, 5*time.Second)), seconds: 20}, `passed`},
		"some failed and left": {trial{fresh: waiting(4, 100), before: percent(counts{Requests: 2, Errors: 1, Canceled: 1}), seconds: 20}, `passed`},
	}.check(t)
}

func TestRepeatCountsAsTheReleaseAndKeepsItsHistory(t *testing.T) {
	for _, c := range []struct {
		name, included, runs string
		before               counts // that machines report from the second reading on
		harm                 bool
	}{
		{"a repeat", "repeat", "repeat", failures(1000), true},
		{"another release", "repeat", "other", successes(1000), false},
		{"no repeat, so the history is the reported one", "new", "new", failures(1000), false},
	} {
		a := NewAnalysis("new", analysedSpec())
		observe := func(s int64, r starling.ReleaseTraffic) {
			a.Observe(map[string]*starling.TrafficReport{"eu": {Releases: []starling.ReleaseTraffic{r}}}, time.Unix(1e9+s, 0))
		}
		observe(0, starling.ReleaseTraffic{Deployment: "new", Machines: 1, Before: successes(1000)})
		observe(1, starling.ReleaseTraffic{}) // the machine is silent for a moment
		a.Include(c.included)
		for s := range int64(3) {
			observe(2+s, starling.ReleaseTraffic{Deployment: c.runs, Machines: 1, Before: c.before, Total: failures(10 * s)})
		}
		if got := a.Harm(0); (got != "") != c.harm || c.harm && !strings.Contains(got, "0 of 1000") {
			t.Errorf("%s: harm is %q", c.name, got)
		}
	}
}

func TestRepeatOfANewLeaderUsesTheReportedHistory(t *testing.T) {
	a := NewAnalysis("new", analysedSpec())
	a.Include("repeat")
	r := a.read("eu", &starling.TrafficReport{Releases: []starling.ReleaseTraffic{{Deployment: "repeat", Machines: 1, Before: successes(30)}}})
	if r.fresh.Before.Requests != 30 {
		t.Errorf("got %+v", r.fresh)
	}
}

// The release runs in eu, the wave's region. Each machine served 1000 requests before the rollout.
func TestWhatOtherRegionsContribute(t *testing.T) {
	for name, c := range map[string]struct {
		eu       counts // a second
		runsInUS string
		us       counts
		want     starling.VerdictState
	}{
		"their outage excuses a region without the previous release": {failures(100), "old", failures(100), starling.VerdictUnknown},
		"their successes do not":              {failures(100), "old", successes(100), starling.VerdictFailed},
		"their requests do not pass the wave": {successes(1), "new", successes(100), starling.VerdictMeasuring},
		"their harm fails it":                 {successes(1), "new", failures(100), starling.VerdictFailed},
	} {
		a := NewAnalysis("new", analysedSpec())
		var eu, us counts
		var v starling.MetricVerdict
		report := func(deployment string, total counts) *starling.TrafficReport {
			return &starling.TrafficReport{Releases: []starling.ReleaseTraffic{{Deployment: deployment, Machines: 1, Before: successes(1000), Total: total}}}
		}
		for s := range int64(20) {
			now := time.Unix(1e9+s, 0)
			eu, us = eu.Add(c.eu), us.Add(c.us)
			a.Observe(map[string]*starling.TrafficReport{"eu": report("new", eu), "us": report(c.runsInUS, us)}, now)
			v = a.Verdict(Step{Regions: []string{"eu"}, Healthy: 1, Settled: true, Baked: true}, now)
		}
		if v.State != c.want {
			t.Errorf("%s: %+v", name, v)
		}
	}
}
