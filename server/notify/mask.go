package notify

import (
	"net/http"
	"strings"

	"github.com/starlingdeploy/starling/internal/host/outbound"
)

// minPathSecret is the length from which a path segment may be a token.
const minPathSecret = 9

// secretsOf returns the credentials of a request. Any part of a sink's URL may be one.
func secretsOf(req *http.Request) *outbound.Secrets {
	secrets := outbound.SecretsOf(req, nil)
	for segment := range strings.SplitSeq(req.URL.Path+req.URL.EscapedPath(), "/") {
		if len(segment) >= minPathSecret {
			secrets.Add(segment)
		}
	}
	for field := range strings.SplitSeq(req.URL.RawQuery, "&") {
		secrets.Add(field[strings.IndexByte(field, '=')+1:])
	}
	for _, values := range req.URL.Query() {
		secrets.Add(values...)
	}
	return secrets
}
