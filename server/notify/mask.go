package notify

import (
	"html"
	"net/http"
	"net/url"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// minPathSecret is the length from which a path segment may be a token.
const minPathSecret = 9

// maskRequest hides the credentials of a request in its response, because error pages often repeat the URL or a header.
func maskRequest(req *http.Request, response string) string {
	var secrets [][]byte
	add := func(values ...string) {
		for _, v := range values {
			secrets = append(secrets, []byte(v), []byte(url.QueryEscape(v)), []byte(html.EscapeString(v)))
		}
	}
	for segment := range strings.SplitSeq(req.URL.Path+req.URL.EscapedPath(), "/") {
		if len(segment) >= minPathSecret {
			add(segment)
		}
	}
	for field := range strings.SplitSeq(req.URL.RawQuery, "&") {
		add(field[strings.IndexByte(field, '=')+1:])
	}
	for _, values := range req.URL.Query() {
		add(values...)
	}
	password, _ := req.URL.User.Password()
	add(password, strings.TrimPrefix(req.Header.Get("Authorization"), "Bearer "), req.Header.Get("Private-Token"))
	return starling.MaskSecrets(secrets...).Replace(response)
}
