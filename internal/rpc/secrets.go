package rpc

import "context"

// Routes by which secrets reach the machines that need them. What passes through a relay only the machine
// that asked can read, and only a server can have said.
const (
	RouteSecrets      = "POST /rpc/v1/secrets"        // any server; callers: machine, for itself or for one of its cell
	RouteCellSecrets  = "POST /cell/v1/secrets"       // any member, which asks a server; callers: machine
	RouteSecretValues = "POST /rpc/v1/secrets/values" // leader of the app's home; callers: server of any region
)

// SignedText is signed with the certificate of who says it, for whoever passes it on.
type SignedText struct {
	Payload   []byte   `json:"payload"`
	Signature []byte   `json:"signature"`
	Chain     [][]byte `json:"chain"` // certificates in DER, the signer's first
}

// SecretsAsk is what a machine asks for.
type SecretsAsk struct {
	Region string `json:"region"`
	SecretVersions
	Key []byte `json:"key"` // public, for this question alone: the answer is sealed to it
}

// SecretVersions names values of an app's secrets.
type SecretVersions struct {
	App      string            `json:"app"`
	Versions map[string]uint64 `json:"versions"` // by name
}

// SecretValues are secrets by name.
type SecretValues map[string][]byte

// Secrets asks a server for what the ask names. ErrForbidden: they are not for the machine that has signed it.
func (c *Client) Secrets(ctx context.Context, ask SignedText) (out SignedText, err error) {
	err = c.call(ctx, RouteSecrets, "", nil, ask, &out)
	return out, err
}

// CellSecrets has a member of the cell ask a server.
func (c *Client) CellSecrets(ctx context.Context, ask SignedText) (out SignedText, err error) {
	err = c.call(ctx, RouteCellSecrets, "", nil, ask, &out)
	return out, err
}

// SecretValues asks an app's home for values. ErrNotFound: one is gone.
func (c *Client) SecretValues(ctx context.Context, want SecretVersions) (out SecretValues, err error) {
	err = c.call(ctx, RouteSecretValues, "", nil, want, &out)
	return out, err
}
