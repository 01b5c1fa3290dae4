package appfile

import "github.com/starlingdeploy/starling/pkg/starling"

type metricBlock struct {
	Name     string   `hcl:"name,label"`
	Source   string   `hcl:"source,optional"`
	Query    string   `hcl:"query"`
	Window   string   `hcl:"window,optional"`
	Delay    string   `hcl:"delay,optional"`
	Min      *float64 `hcl:"min,optional"`
	Max      *float64 `hcl:"max,optional"`
	MinRatio *float64 `hcl:"min_ratio,optional"`
	MaxRatio *float64 `hcl:"max_ratio,optional"`
	Margin   float64  `hcl:"margin,optional"`
	Failures int      `hcl:"failures,optional"`
	Patience string   `hcl:"patience,optional"`
}

func metricsOfBlocks(blocks []metricBlock, d *durations) map[string]starling.Metric {
	if len(blocks) == 0 {
		return nil
	}
	out := map[string]starling.Metric{}
	for _, b := range blocks {
		field := "deploy.strategy.metric." + b.Name
		if _, twice := out[b.Name]; twice {
			d.errs = append(d.errs, starling.Invalidf(field, "is defined twice: rename one"))
		}
		m := starling.Metric{
			Source: b.Source, Query: b.Query, Window: d.read(field+".window", b.Window),
			Min: b.Min, Max: b.Max, MinRatio: b.MinRatio, MaxRatio: b.MaxRatio, Margin: b.Margin,
			Failures: b.Failures, Patience: d.read(field+".patience", b.Patience),
		}
		if b.Delay != "" {
			m.Delay = new(d.read(field+".delay", b.Delay))
		}
		out[b.Name] = m
	}
	return out
}
