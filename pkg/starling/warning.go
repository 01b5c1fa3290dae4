package starling

// WarningKind says what a Warning is about. Later versions may have more kinds.
type WarningKind string

// The kinds of warnings.
const (
	WarningExpiry             WarningKind = "expiry"              // a certificate or token expires soon, or has expired
	WarningCacheFull          WarningKind = "cache_full"          // a cache is full or nearly full
	WarningFewCopies          WarningKind = "few_copies"          // the caches have too few copies of a running release
	WarningMachineAbsent      WarningKind = "machine_absent"      // expected machines do not respond
	WarningMemberAbsent       WarningKind = "member_absent"       // an expected server, cache or worker does not respond
	WarningWorkerFull         WarningKind = "worker_full"         // a worker takes no builds or hooks because its disk is full
	WarningMachineUnreachable WarningKind = "machine_unreachable" // machines reach the servers, but their peers cannot reach them
	WarningNodeBroken         WarningKind = "node_broken"         // machines, workers or caches are alive, but fail their self-test
	WarningHostFault          WarningKind = "host_fault"          // nodes lack a resource such as inodes, or their clocks are wrong
	WarningObjectStore        WarningKind = "object_store"        // artifacts or snapshots do not reach the object store
	WarningSink               WarningKind = "sink"                // a sink accepts no notifications
	WarningNotification       WarningKind = "notification"        // a sink does not accept an app's notifications
	WarningPush               WarningKind = "push"                // a push could not be submitted for an app
	WarningJob                WarningKind = "job"                 // the last run of an app's scheduled job has failed, was missed or is lost
	WarningProcess            WarningKind = "process"             // all machines of an app's process are out of service
	WarningVersions           WarningKind = "versions"            // agents of one region run different versions
	WarningHostConflict       WarningKind = "host_conflict"       // an app lists a host name that another claimed earlier
	WarningIngress            WarningKind = "ingress"             // an ingress has stopped polling
	WarningNameConflict       WarningKind = "name_conflict"       // an app has replaced one that another region created with its name
	WarningLimit              WarningKind = "limit"               // the cluster has too many apps or releases
	WarningAudit              WarningKind = "audit"               // a stream, a copy or the chain of the audit trail is held up
)

// Warning is a condition that needs an operator's attention. Warnings are not stored: each is listed while its cause lasts.
type Warning struct {
	Kind    WarningKind `json:"kind"`
	Region  string      `json:"region"`
	Subject string      `json:"subject"` // the name of the affected object
	Text    string      `json:"text"`    // what is wrong: a clause that names the subject, without a full stop
	Hint    string      `json:"hint"`    // what to do
}
