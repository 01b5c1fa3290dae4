package traffic

import "math"

// sample is a number of events among trials, such as errors among requests.
type sample struct{ events, trials float64 }

func (s sample) add(o sample) sample { return sample{s.events + o.events, s.trials + o.trials} }

func (s sample) rate() float64 { return s.events / max(1, s.trials) }

// upperRate is an upper confidence bound of the rate. It is 12.5% without any trials.
func (s sample) upperRate() float64 {
	return min(1, max(s.rate(), (s.events+2*math.Sqrt(s.events)+2)/(s.trials+16)))
}

// lowerRate is a lower confidence bound of the rate.
func (s sample) lowerRate() float64 {
	return max(0, s.events-math.Sqrt(s.events*(1-s.rate()))) / max(1, s.trials)
}

// logRatio returns the log likelihood ratio of "the odds of an event are factor times those of rate" to "its probability is rate".
func (s sample) logRatio(rate, factor float64) float64 {
	return s.events*math.Log(factor) - s.trials*math.Log1p(rate*(factor-1))
}

// hypothesis is the alternative that a test looks for.
type hypothesis struct {
	factors [3]float64 // of the odds
	// maxStep bounds the log likelihood ratio of one block. Requests that are close in time are not independent, so no number of
	// them may decide alone. Lowering a ratio never raises the false-alarm rate.
	maxStep float64
}

func higher() hypothesis { return hypothesis{[3]float64{1.5, 3, 16}, 1.5} }
func lower() hypothesis  { return hypothesis{[3]float64{1 / 1.5, 1 / 3.0, 1 / 16.0}, 2.5} }

// maxEvidence is above all thresholds. It lets evidence fall again soon after its cause has ended.
const maxEvidence = 1e5

// evidence is an e-process: a weighted mean of likelihood ratios, over the alternatives and over the blocks at which a change may
// have begun. If the null hypothesis holds, the probability that it ever reaches 1/α is at most α, however often it is read. See
// Ramdas, Grünwald, Vovk and Shafer, "Game-Theoretic Statistics and Safe Anytime-Valid Inference", 2023.
type evidence struct {
	blocks float64
	ratios [3]float64
}

// observe adds a block. The null hypothesis is that its events have the probability rate, or one further from h.
func (e *evidence) observe(h hypothesis, s sample, rate float64) {
	e.blocks++
	weight := 1 / (e.blocks * (e.blocks + 1)) // of a change at this block; the weights sum to 1
	for i, factor := range h.factors {
		e.ratios[i] = min(maxEvidence, (e.ratios[i]+weight)*math.Exp(min(h.maxStep, s.logRatio(rate, factor))))
	}
}

func (e *evidence) value() float64 { return (e.ratios[0] + e.ratios[1] + e.ratios[2]) / 3 }

// quantileMargin is two standard deviations of the true share of requests below a quantile that was estimated from n of them.
func quantileMargin(q float64, n int64) float64 { return 2 * math.Sqrt(q*(1-q)/float64(max(1, n))) }
