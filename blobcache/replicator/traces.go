package replicator

import "log/slog"

// traceFor starts a span when a different deployment wants the job's artifact, and ends the previous span.
func (r *Replicator) traceFor(j *job, deployment string) {
	if j.deployment != deployment {
		j.endSpan()
		j.deployment, j.span = deployment, r.cfg.Tracer.Begin(deployment, "replicate")
	}
}

// endSpans ends the spans of completed jobs.
func (r *Replicator) endSpans() {
	if !r.cfg.Tracer.On() {
		return
	}
	for j := range r.working {
		if j.span != nil && j.hold().Complete {
			j.endSpan()
		}
	}
}

func (j *job) endSpan() {
	if j.span == nil {
		return
	}
	complete, failure := j.hold().Complete, ""
	if !complete {
		failure = j.problem
	}
	j.span.End(failure, slog.Bool("complete", complete), slog.Int("chunks", max(j.total, 0)), slog.Int64("bytes.wan", j.wanBytes))
	j.span = nil
}
