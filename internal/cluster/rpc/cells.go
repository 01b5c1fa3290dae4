package rpc

import (
	"context"
	"encoding/json"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Routes that a machine serves within its cell, and to the servers of its region.
const (
	RouteCellFeed    = "GET /cell/v1/feed"     // any member; callers: machine; a FeedCursor, answered at once
	RouteCellReports = "POST /cell/v1/reports" // the cell's speaker; callers: machine; ?seq= orders one member's posts
	RouteCellMachine = "GET /cell/v1/machine"  // any relay; callers: server; ?name=: a member, and what it last reported
	RouteCellMembers = "GET /cell/v1/members"  // any relay; callers: server; all members, and what they last reported
)

// RouteCellPush gives a signed feed to a member of a silent cell.
const RouteCellPush = "POST /cell/v1/push" // any member; callers: server

// RouteCellServing asks who serves an app.
const RouteCellServing = "GET /cell/v1/serving" // the cell's speaker; callers: server; ?app=

// CellServing is the answer.
type CellServing struct {
	Serving uint64         `json:"serving"` // as in CellApp
	Heard   starling.Slots `json:"heard"`   // members that have reported on the app; of others nothing is known
	Servers []CellServer   `json:"servers,omitempty"`
}

// CellServer is a member that serves an app.
type CellServer struct {
	Name string `json:"name"`
	Host string `json:"host"` // its address
	starling.Serving
}

// Rhythms of a cell.
const (
	CellReportEvery  = time.Second      // while anything changes
	CellRefreshEvery = 2 * time.Second  // of the whole report, in any case
	MaxQuietFetch    = 8 * time.Second  // that a machine which is short of CPU may fetch without a report
	CellSilentAfter  = 10 * time.Second // a report that was not renewed for so long says nothing any more
	CellRelays       = 3                // members of a cell that are connected to the servers
	MaxTicketSeeds   = 8
	MaxRevoked       = 10_000 // names in a feed
)

// EnrolRequest asks for a certificate. The machine keeps its private key to itself.
type EnrolRequest struct {
	Token  string            `json:"token"`
	CSR    []byte            `json:"csr"` // PKCS #10 in DER, signed with the machine's new key
	Name   string            `json:"name"`
	Zone   string            `json:"zone,omitempty"`
	Rack   string            `json:"rack,omitempty"`
	Tags   map[string]string `json:"tags,omitempty"`
	Gossip string            `json:"gossip"` // host:port of its gossip in the cell
	At     time.Time         `json:"at"`     // by the machine's clock

	IDToken string `json:"id_token,omitempty"` // of an OpenID Connect issuer, in place of Token
}

// EnrolResponse makes a machine of the caller.
type EnrolResponse struct {
	CA     []byte    `json:"ca"`   // PEM
	Cert   []byte    `json:"cert"` // PEM, the machine's own certificate first, then that of who signed it
	Now    time.Time `json:"now"`  // by the server's clock
	Ticket Ticket    `json:"ticket"`
}

// RenewRequest asks for a new certificate for the same machine.
type RenewRequest struct {
	CSR []byte `json:"csr"`
}

// RenewResponse is its answer.
type RenewResponse struct {
	Cert []byte `json:"cert"`         // as in EnrolResponse
	CA   []byte `json:"ca,omitempty"` // likewise, for machines; empty: as before
}

// ExpiredCertificate asks for a new certificate for the same key.
type ExpiredCertificate struct {
	Chain [][]byte `json:"chain"` // DER, the holder's own first
}

// Authorities are the certificates with which a server signs, in PEM. One that it lacks is empty.
type Authorities struct {
	Enrolment []byte `json:"enrolment,omitempty"`
	Renewal   []byte `json:"renewal,omitempty"`
}

// RegisterRequest tells where a machine is, and asks which cell it belongs to.
type RegisterRequest struct {
	Name   string            `json:"name"`
	Zone   string            `json:"zone,omitempty"`
	Rack   string            `json:"rack,omitempty"`
	Tags   map[string]string `json:"tags,omitempty"`
	Gossip string            `json:"gossip"` // host:port

	Receipt *SignedText     `json:"receipt,omitempty"` // of its last Ticket
	CertKey starling.Digest `json:"cert_key,omitzero"` // of its certificate's public key

	Addr        string `json:"addr,omitempty"`        // host:port of its QUIC endpoint
	Unreachable bool   `json:"unreachable,omitempty"` // it knows live members of its cell, but gets no packet from any
}

// Ticket is a machine's place in its region. It holds a secret, the gossip key.
type Ticket struct {
	Region    string            `json:"region"`
	Cell      string            `json:"cell"`
	Slot      int               `json:"slot"`
	Version   uint64            `json:"version,omitempty"` // of the cell's roster, which names the machine
	Tags      map[string]string `json:"tags,omitempty"`    // the machine's, as recorded
	Key       []byte            `json:"key,omitempty"`     // of the cell's gossip, of 16, 24 or 32 bytes; empty: plain text
	KeyEpoch  uint64            `json:"key_epoch"`
	Seeds     []string          `json:"seeds,omitempty"` // gossip addresses of other members, MaxTicketSeeds at most
	Servers   []string          `json:"servers"`         // QUIC addresses
	Ephemeral bool              `json:"ephemeral,omitempty"`
	// Receipt proves the enrolment to servers that were restored from an earlier snapshot.
	Receipt *SignedText `json:"receipt,omitempty"`
}

// Feed is what the machines of a region are told. Its index is that of the state in
// which it was last seen to change, comparable between servers; its Edition orders feeds.
type Feed struct {
	Index   uint64           `json:"index"`
	Region  string           `json:"region"`
	Reign   string           `json:"reign,omitempty"` // the leader and its term
	At      time.Time        `json:"at"`              // when the server that signed it saw it change
	Goals   []*starling.Goal `json:"goals"`
	Servers []starling.Node  `json:"servers"`
	Caches  []starling.Node  `json:"caches"`
	Revoked []string         `json:"revoked,omitempty"` // machines whose certificates are void, sorted
	// Draining are machines that are to run nothing and are no goal's target, sorted.
	Draining []string `json:"draining,omitempty"`
	// Evicted are those of Draining that also stop apps which an agent of the first release kept running, sorted.
	Evicted []string `json:"evicted,omitempty"`
	// Cordoned are machines that keep their apps and are no goal's target, sorted. They are not in Draining.
	Cordoned []string `json:"cordoned,omitempty"`
	// Replaced are the last replaced hosts, for a restore from an older snapshot.
	Replaced []starling.ReplacedMachine `json:"replaced,omitempty"`
	// Machines is how many the region has: they spread what all of them must tell the servers.
	Machines int `json:"machines,omitempty"`

	Log FeedLog `json:"-"` // from which it was parsed
}

// SignedFeed is a Feed that any peer may pass on: signed by a server of the region.
type SignedFeed struct {
	Payload   []byte   `json:"payload"` // a Feed in JSON; what is signed is these bytes
	Signature []byte   `json:"signature"`
	Chain     [][]byte `json:"chain"` // certificates in DER, the signer's first

	ListSignature []byte `json:"list_signature,omitempty"` // see FeedSignatures
}

// FeedResponse answers a relay. Signed is missing if the relay's is the newest.
type FeedResponse struct {
	Signed  json.RawMessage `json:"signed,omitempty"`  // a SignedFeed
	Changes *FeedChanges    `json:"changes,omitempty"` // in place of Signed, if the cursor allows
	Cell    CellNews        `json:"cell"`
}

// CellNews is what a cell's relays are told of the cell.
type CellNews struct {
	Name     string `json:"name"`
	Version  uint64 `json:"version"`
	KeyEpoch uint64 `json:"key_epoch"`
	Key      []byte `json:"key,omitempty"`    // of the present epoch; empty: plain text
	Roster   Roster `json:"roster,omitempty"` // who belongs to it; a member that is not in it registers again
}

// Roster names a cell's members: name by slot, empty where there is none.
type Roster []string

// CellFeedResponse answers a member of the cell.
type CellFeedResponse struct {
	Signed  json.RawMessage `json:"signed,omitempty"`  // a SignedFeed; missing if the caller's is as new
	Changes *FeedChanges    `json:"changes,omitempty"` // in place of Signed, if the cursor allows
	Moved   bool            `json:"moved,omitempty"`   // the caller is not of this cell any more: it registers again
	Busy    bool            `json:"busy,omitempty"`    // it has a newer feed, but no slot to send it, or is a relay that is fetching its first
	// Speaker and Term say to whom members report. What another term was told is forgotten.
	Speaker string `json:"speaker,omitempty"`
	Term    uint64 `json:"term,omitempty"`
}

// CellReportsResponse takes a member's reports.
type CellReportsResponse struct {
	Term uint64 `json:"term"` // of the speaker; if another was told, everything is reported again
	// Newer is set if the speaker ignored a report because it holds one with this higher sequence number.
	Newer uint64 `json:"newer,omitempty"`
}

// CellReport is a cell's word on itself, from the member that speaks for it. Two halves of
// a cell that do not see each other have a speaker each; their Alive sets are disjoint. By
// Alive, 188 bytes, and the roster the leader knows who is missing, and need keep nothing else
// for each machine.
type CellReport struct {
	Cell    string         `json:"cell"`
	Version uint64         `json:"version"` // of the roster that slots are counted by
	Relay   starling.Node  `json:"relay"`   // the speaker
	Gossip  string         `json:"gossip"`  // its gossip address, a seed for others
	Alive   starling.Slots `json:"alive"`   // members that it sees, itself included
	Apps    []CellApp      `json:"apps"`    // goals in force, MaxReports at most; further ones follow in the next report
	// A report may hold only those apps that have changed since an earlier one of the same
	// relay. Seq counts its reports; Base is the Seq that this one builds on, 0: on none.
	Seq  uint64 `json:"seq,omitempty"`
	Base uint64 `json:"base,omitempty"`
	// Gone are apps of the earlier report that have no goal any more.
	Gone []string `json:"gone,omitempty"`
	// Isolated says that the speaker receives no gossip, so Alive may be long out of date.
	Isolated bool `json:"isolated,omitempty"`
	// Suspected are members that gossip declared dead within SuspectGrace. Left are those that announced their shutdown.
	Suspected starling.Slots `json:"suspected,omitempty"`
	Left      starling.Slots `json:"left,omitempty"`
	// Versions counts the members in Alive that announce a version, MaxCellVersions different ones at most.
	Versions map[string]int `json:"versions,omitempty"`
	// Faults are the members in Alive that are broken.
	Faults map[starling.NodeFault]starling.Slots `json:"faults,omitempty"`
}

// MaxCellVersions bounds CellReport.Versions.
const MaxCellVersions = 16

// TagVersion is the reserved gossip tag with an agent's version.
const TagVersion = "v"

// CellApp is the merged state of those machines of a cell that a goal targets.
type CellApp struct {
	App        string              `json:"app"`
	Generation starling.Generation `json:"generation"`
	Revision   uint64              `json:"revision"`
	Counts     starling.Counts     `json:"counts"`
	Unheard    int                 `json:"unheard,omitempty"` // targets that have not reported on this generation yet
	Bytes      starling.Bytes      `json:"bytes"`
	Progress   starling.Progress   `json:"progress,omitempty"`
	Fetch      starling.Durations  `json:"fetch,omitempty"` // of the machines that hold the artifact
	Held       map[string]int      `json:"held,omitempty"`  // machines that keep each other release on disk, by digest
	// Users are whom machines run the app as if its file does not say so; see starling.MachineReport.
	Users map[string]int `json:"users,omitempty"`
	// Ailing are targets where the release was well and is not any more; those that are counted as
	// failed are not among them. nil: none.
	Ailing *starling.Ailing `json:"ailing,omitempty"`
	// UnhealthySince is the earliest time that the ailing and failed targets report.
	UnhealthySince time.Time `json:"unhealthy_since,omitzero"`
	// ProxyErrors are those of the targets, whichever release they run.
	ProxyErrors *starling.ProxyErrors `json:"proxy_errors,omitempty"`
	// Traffic is that of the live targets. A traffic.Merger merges it; cell.AddApps does not.
	Traffic *starling.TrafficReport `json:"traffic,omitempty"`
	// Serving changes when what machines serve does; 0: none has reported.
	Serving uint64 `json:"serving,omitempty"`
	// RankLimits is true for leaders of 0.7.0, which require it. Zoneless says that
	// some member has no zone configured. Both are set only until the last wave.
	RankLimits bool `json:"rank_limits,omitempty"`
	Zoneless   bool `json:"zoneless,omitempty"`
	// LastKnown covers targets that gossip considers dead, which Counts leaves out.
	LastKnown LastKnown  `json:"last_known,omitzero"`
	Inventory *Inventory `json:"inventory,omitempty"`
	// Remarks are those of the activating targets.
	Remarks []starling.RemarkGroup `json:"remarks,omitempty"`
	// Faults and Awaited are as in starling.RegionReport.
	Faults  []starling.FaultGroup `json:"faults,omitempty"`
	Awaited []string              `json:"awaited,omitempty"`

	Stability starling.Stability `json:"stability,omitzero"`
}

// CellReportResponse tells a cell's speaker what it cannot know.
type CellReportResponse struct {
	Reign string   `json:"reign"`
	Seeds []string `json:"seeds,omitempty"` // of another part of the cell, which this one should join
	Whole bool     `json:"whole,omitempty"` // the base is not known here: everything is to be said again
}

// CellMember is one member of a cell and its last word on each app.
type CellMember struct {
	Node    starling.Node            `json:"node"`
	Version string                   `json:"version,omitempty"`
	Reports []starling.MachineReport `json:"reports,omitempty"`
	SeenAt  time.Time                `json:"seen_at,omitzero"` // of the last report
}

// PushResponse has the index of the newest feed that a machine had before a push.
type PushResponse struct {
	Index uint64 `json:"index"`
}

// PushFeed gives a signed feed to a machine. nil only tests that it would accept one.
func (c *Client) PushFeed(ctx context.Context, signed json.RawMessage) (res PushResponse, err error) {
	err = c.call(ctx, RouteCellPush, "", nil, signed, &res)
	return res, err
}
