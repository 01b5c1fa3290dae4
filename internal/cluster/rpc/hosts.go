package rpc

import (
	"time"

	"github.com/starlingdeploy/starling/internal/host/portcheck"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// ProbeRequest asks a server to test ports at the address from which the request comes.
type ProbeRequest struct {
	Token string           `json:"token,omitempty"` // for RouteCheckHost
	Host  string           `json:"host,omitempty"`  // for RouteCheckHost: a name that must be free
	Ports []portcheck.Port `json:"ports,omitempty"`
}

// ProbeResponse is the result of a server's probe of the caller.
type ProbeResponse struct {
	SeenAs string            `json:"seen_as"` // IP address
	Closed []portcheck.Port  `json:"closed,omitempty"`
	Now    time.Time         `json:"now"`
	Roles  []starling.Role   `json:"roles,omitempty"`  // of the token
	Region string            `json:"region,omitempty"` // of the token
	Zone   string            `json:"zone,omitempty"`   // of the token
	Tags   map[string]string `json:"tags,omitempty"`   // of the token
}

// JoinHostRequest requests the files and settings that a host needs for the roles of its token.
type JoinHostRequest struct {
	Token string `json:"token"`
	Host  string `json:"host"`
	CSR   []byte `json:"csr"`
}

// JoinHostResponse holds secrets, unless the token is for machines only.
type JoinHostResponse struct {
	Region  string              `json:"region"`
	Servers []string            `json:"servers"`           // QUIC addresses
	Join    []string            `json:"join,omitempty"`    // gossip addresses
	Regions map[string][]string `json:"regions,omitempty"` // the other ones
	Files   HostFiles           `json:"files"`
	Sealed  []byte              `json:"sealed,omitempty"` // see starling.JoinToken

}

// HostFiles are the contents of the files that an agent file names, and the names for a server's certificate.
type HostFiles struct {
	CA        []byte `json:"ca,omitempty"`
	Upgrade   []byte `json:"upgrade,omitempty"` // public keys
	Cert      []byte `json:"cert,omitempty"`
	GossipKey []byte `json:"gossip_key,omitempty"`

	ObjectStore StoreFiles `json:"object_store,omitzero"` // for servers and caches

	// For servers only.
	SealKeys  []byte `json:"seal_keys,omitempty"`
	EnrolCert []byte `json:"enrol_cert,omitempty"`
	EnrolKey  []byte `json:"enrol_key,omitempty"`
	RenewCert []byte `json:"renew_cert,omitempty"`
	RenewKey  []byte `json:"renew_key,omitempty"`
	// Names are those by which clients reach the region's servers. They go into the HTTPS certificate of a host without --host.
	Names []string `json:"names,omitempty"`
}

// StoreFiles hold an object_store block and the contents of the files that it names.
type StoreFiles struct {
	Block       []byte `json:"block,omitempty"`
	Credentials []byte `json:"credentials,omitempty"`
	CA          []byte `json:"ca,omitempty"`
}

// The names by which StoreFiles.Block refers to the files beside the agent file.
const (
	StoreCredentialsFile = "object-store.credentials"
	StoreCAFile          = "object-store-ca.pem"
)

// HostAdmission is what the leader needs to admit a host. It holds no secret.
type HostAdmission struct {
	Token string              `json:"token"` // ID
	Hash  starling.Digest     `json:"hash"`
	Host  starling.JoinedHost `json:"host"`
}
