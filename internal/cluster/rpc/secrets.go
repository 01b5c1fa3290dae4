package rpc

import "context"

// RouteCellSecrets asks any member of the caller's cell to forward a request to RouteSecrets. The member can neither
// read nor forge the response.
const RouteCellSecrets = "POST /cell/v1/secrets"

// SignedText is a payload signed with its author's certificate, so that others can forward it.
type SignedText struct {
	Payload   []byte   `json:"payload"`
	Signature []byte   `json:"signature"`
	Chain     [][]byte `json:"chain"` // certificates in DER, the signer's first
}

// SecretsAsk is a machine's request for secrets.
type SecretsAsk struct {
	Region string `json:"region"`
	SecretVersions
	Key []byte `json:"key"` // single-use public key to which the response is encrypted
}

// SecretVersions identifies versions of an app's secrets.
type SecretVersions struct {
	App      string            `json:"app"`
	Versions map[string]uint64 `json:"versions"`         // by name
	AppID    string            `json:"app_id,omitempty"` // set between regions; empty: any app of the name
}

// SecretValues are secrets by name.
type SecretValues map[string][]byte

// Secrets sends a signed SecretsAsk to a server. ErrForbidden: the machine that signed it may not read those secrets.
func (c *Client) Secrets(ctx context.Context, ask SignedText) (out SignedText, err error) {
	return RouteSecrets.Call(ctx, c, ask)
}

// CellSecrets sends a signed SecretsAsk to a member of the cell, which forwards it to a server.
func (c *Client) CellSecrets(ctx context.Context, ask SignedText) (out SignedText, err error) {
	err = c.call(ctx, RouteCellSecrets, "", nil, ask, &out)
	return out, err
}
