package starling

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// AuditOutcome is the result of an audited request.
type AuditOutcome string

// Values of AuditOutcome.
const (
	AuditDone    AuditOutcome = "done"
	AuditRefused AuditOutcome = "refused"
	AuditFailed  AuditOutcome = "failed" // a server error; if the request took effect anyway, another entry records that
	AuditBegun   AuditOutcome = "begun"  // written before an operation that may take effect outside the replicated log
)

// AuditCaller identifies the caller and origin of a request.
type AuditCaller struct {
	Person  string `json:"person,omitempty"`
	Token   string `json:"token,omitempty"` // its ID
	Addr    string `json:"addr,omitempty"`
	Agent   string `json:"agent,omitempty"`
	Request string `json:"request,omitempty"` // method and path
}

// AuditEntry records one change or one refused request in the audit trail.
type AuditEntry struct {
	Chain   string       `json:"chain,omitempty"`
	Seq     uint64       `json:"seq,omitempty"` // in its chain, from 1
	At      time.Time    `json:"at"`
	Action  string       `json:"action"` // a command of the log, or an operation of the API
	Outcome AuditOutcome `json:"outcome"`
	Actor   string       `json:"actor,omitempty"`
	AuditCaller
	App     string            `json:"app,omitempty"`
	Asked   map[string]string `json:"asked,omitempty"`  // the request parameters that are never secret
	Server  string            `json:"server,omitempty"` // the server that answered
	Status  int               `json:"status,omitempty"`
	Reason  string            `json:"reason,omitempty"`
	Count   int               `json:"count,omitempty"` // number of requests, starting at At, that this entry aggregates
	Events  []string          `json:"events,omitempty"`
	Changes []AuditChange     `json:"changes,omitempty"`
	Omitted int               `json:"omitted,omitempty"` // changes and events dropped to bound the entry's size
	Follows []AuditMark       `json:"follows,omitempty"` // after a takeover or restore: the known ends of other chains
}

// AuditChange holds the fields of a record that differ. A new record has no Before, a deleted one no After.
type AuditChange struct {
	Kind   string          `json:"kind"`
	Name   string          `json:"name,omitempty"`
	Before json.RawMessage `json:"before,omitempty"`
	After  json.RawMessage `json:"after,omitempty"`
}

// AuditMark is the extent of a hash chain of audit entries. A region starts a chain when its trail is enabled, and a
// new one when it has lost the end of the current one.
type AuditMark struct {
	Chain string `json:"chain"`           // the region, a dot, and when it began
	First uint64 `json:"first,omitempty"` // the oldest entry that is kept
	Last  uint64 `json:"last"`
	Hash  Digest `json:"hash"` // of entry Last
}

// Region returns the region that writes the chain.
func (m AuditMark) Region() string {
	region, _, _ := strings.Cut(m.Chain, ".")
	return region
}

// AuditRetention says how much of the trail servers keep.
type AuditRetention struct {
	MaxAge   Duration `json:"max_age,omitempty" doc:"Maximum age of entries, at least one day. Omit to keep the current value (initially 9600h)"`
	MaxBytes int64    `json:"max_bytes,omitempty" doc:"Maximum compressed size, 1 MB to 8 GB. Omit to keep the current value (initially 256 MB)"`
}

// NewAuditStream is a request to stream the audit trail to a destination.
type NewAuditStream struct {
	Name string `json:"name" doc:"Up to 63 lowercase letters, digits and dashes"`
	Kind string `json:"kind" doc:"file, syslog or webhook"`
	URL  string `json:"url,omitempty" doc:"tls://HOST:PORT or tcp://HOST:PORT for syslog, an https URL for a webhook"`
}

// AuditStreamStatus is a stream as one server sees it.
type AuditStreamStatus struct {
	Name    string `json:"name"`
	Kind    string `json:"kind"`
	To      string `json:"to"`
	Pending uint64 `json:"pending"`
	Error   string `json:"error,omitempty"`
	Secret  string `json:"secret,omitempty" doc:"Secret that signs a webhook's messages; returned on creation"`
}

// AuditStatus describes a region's audit trail.
type AuditStatus struct {
	Region    string              `json:"region"`
	Chain     string              `json:"chain" doc:"Chain that new entries are appended to; empty if the audit trail is disabled"`
	Retention AuditRetention      `json:"retention"`
	Bytes     int64               `json:"bytes"`
	Chains    []AuditMark         `json:"chains,omitempty" doc:"Audit chains, including copies from other regions"`
	Streams   []AuditStreamStatus `json:"streams,omitempty"`
}

// AuditFilter selects audit entries. Zero fields match all entries.
type AuditFilter struct {
	App     string
	Who     string // a person, an actor, or a token's name or ID
	Refused bool
	Since   time.Time
	Limit   int
}

// Match reports whether f selects e.
func (f AuditFilter) Match(e *AuditEntry) bool {
	return (f.App == "" || f.App == e.App) && (!f.Refused || e.Outcome == AuditRefused) && !e.At.Before(f.Since) &&
		(f.Who == "" || slices.Contains([]string{e.Person, e.Token, e.Actor, strings.TrimPrefix(e.Actor, "token:")}, f.Who))
}

// AuditCall carries the caller, in a request's context, to the code that commits the request's changes.
type AuditCall struct {
	AuditCaller
	Recorded atomic.Bool // a change was committed with its entry
}

type auditCallKey struct{}

// WithAuditCall returns a context whose changes are attributed to c.
func WithAuditCall(ctx context.Context, c *AuditCall) context.Context {
	return context.WithValue(ctx, auditCallKey{}, c)
}

// AuditCallFrom returns the AuditCall of ctx, or an empty one for actions that the cluster initiates.
func AuditCallFrom(ctx context.Context) *AuditCall {
	if c, ok := ctx.Value(auditCallKey{}).(*AuditCall); ok {
		return c
	}
	return &AuditCall{}
}

const maxAuditTextBytes = 512

var tokenRE = regexp.MustCompile(`\b(s[a-z]{1,2}_|sjt1\.|whsec_|eyJ)[\w.+=-]{24,}`)

// MaskTokens applies MaskURLs to s, and also masks anything that looks like a token's secret.
func MaskTokens(s string) string { return tokenRE.ReplaceAllLiteralString(MaskURLs(s), Mask) }

// AuditText sanitizes caller-supplied text for an audit entry: the result is short, printable and free of tokens.
func AuditText(s string) string {
	return textWithin(MaskTokens(s[:min(len(s), 4*maxAuditTextBytes)]), maxAuditTextBytes)
}

// ErrNoAudit says that a region keeps no audit trail.
var ErrNoAudit = Advise(fmt.Errorf("%w: this region keeps no audit trail", ErrConflict), "enable it with starling audit enable")
