package rpc

import "context"

// RouteCellSecrets asks any member of the caller's cell to forward a request to RouteSecrets. The member can neither
// read nor forge the response.
const RouteCellSecrets = "POST /cell/v1/secrets"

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
	return RouteSecrets.Call(ctx, c, ask)
}

// CellSecrets has a member of the cell ask a server.
func (c *Client) CellSecrets(ctx context.Context, ask SignedText) (out SignedText, err error) {
	err = c.call(ctx, RouteCellSecrets, "", nil, ask, &out)
	return out, err
}
