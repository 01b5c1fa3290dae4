package process

import (
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/httpapi"
)

// Bounds of a rate, in requests per second. The upper bound also applies to the burst.
const (
	minCallerRate = 0.001
	maxCallerRate = 1_000_000
)

// RateLimitsBlock configures this server's API rate limits: see httpapi.Rates. Nil fields have their defaults.
type RateLimitsBlock struct {
	Reads          *float64 `hcl:"reads,optional"`
	Changes        *float64 `hcl:"changes,optional"`
	AddressReads   *float64 `hcl:"address_reads,optional"`
	AddressChanges *float64 `hcl:"address_changes,optional"`
	Burst          *int     `hcl:"burst,optional"`
	Open           *int     `hcl:"open,optional"`
}

// rateFields lists the fields of the rate_limits block, all of which are reloadable.
func rateFields() []string {
	const in = "server.rate_limits."
	return []string{in + "reads", in + "changes", in + "address_reads", in + "address_changes", in + "burst", in + "open"}
}

// read returns the rates. Without ACL tokens callers cannot be distinguished, so only explicitly configured limits apply.
func (b *RateLimitsBlock) read(withoutACL bool) (httpapi.Rates, error) {
	r := httpapi.DefaultRates()
	if withoutACL {
		r = httpapi.Rates{Burst: r.Burst}
	}
	if b == nil {
		return r, nil
	}
	for _, f := range []struct {
		name     string
		from, to *float64
	}{
		{"reads", b.Reads, &r.Reads}, {"changes", b.Changes, &r.Changes},
		{"address_reads", b.AddressReads, &r.AddressReads}, {"address_changes", b.AddressChanges, &r.AddressChanges},
	} {
		if f.from == nil {
			continue
		}
		if *f.to = *f.from; *f.to != 0 && (*f.to < minCallerRate || *f.to > maxCallerRate) {
			return r, starling.Invalidf("server.rate_limits."+f.name, "%g: want between %g and %d requests per second, or 0 for no limit", *f.to, minCallerRate, maxCallerRate)
		}
	}
	if b.Burst != nil {
		if r.Burst = *b.Burst; r.Burst < 1 || r.Burst > maxCallerRate {
			return r, starling.Invalidf("server.rate_limits.burst", "%d: want a number of requests between 1 and %d", r.Burst, maxCallerRate)
		}
	}
	if b.Open != nil {
		if r.Open = *b.Open; r.Open < 0 {
			return r, starling.Invalidf("server.rate_limits.open", "%d: want a number of requests, or 0 for no limit", r.Open)
		}
	}
	return r, nil
}
