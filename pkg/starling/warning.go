package starling

// WarningKind says what a Warning is about. Later versions may have more kinds.
type WarningKind string

// The kinds of warnings.
const (
	WarningExpiry             WarningKind = "expiry"              // a certificate or a token ends soon, or has ended
	WarningCacheFull          WarningKind = "cache_full"          // a cache cannot store what it is given, or soon will not
	WarningMachineAbsent      WarningKind = "machine_absent"      // machines that are expected are not heard
	WarningMemberAbsent       WarningKind = "member_absent"       // the same of a server, a cache or a worker
	WarningMachineUnreachable WarningKind = "machine_unreachable" // machines reach the servers, but their peers cannot reach them
	WarningVersions           WarningKind = "versions"            // agents of one region run different versions
	WarningAudit              WarningKind = "audit"               // a stream, a copy or the chain of the audit trail is held up
)

// Warning is something that an operator should see to. None is stored: it is listed for as long as its cause lasts.
type Warning struct {
	Kind    WarningKind `json:"kind"`
	Region  string      `json:"region"`
	Subject string      `json:"subject"` // the name of what it is about
	Text    string      `json:"text"`    // what is wrong: a clause that names the subject, without a full stop
	Hint    string      `json:"hint"`    // what to do
}
