package outbound

import (
	"encoding/base64"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
)

type failingTransport struct{}

func (failingTransport) RoundTrip(*http.Request) (*http.Response, error) { return nil, io.EOF }

func TestSentCredentialsAreMasked(t *testing.T) {
	const secret = `sesame/"&+1`
	escaped := url.QueryEscape(secret)
	basic := func(login string) string { return "Basic " + base64.StdEncoding.EncodeToString([]byte(login)) }
	for _, c := range []struct{ header, value, query, form string }{
		{header: "Authorization", value: "Bearer " + secret},
		{header: "Authorization", value: basic("bot:" + secret)},
		{header: "Authorization", value: basic("bot:" + escaped)},
		{header: "Authorization", value: basic(secret + ":")},
		{header: "X-Amz-Security-Token", value: secret},
		{query: "scope=shop&X-Amz-Signature=" + escaped},
		{form: "client_id=shop&refresh_token=" + escaped},
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "/shop?"+c.query, strings.NewReader(c.form))
		if err != nil {
			t.Fatal(err)
		}
		req.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, c.header: {c.value}}
		var sent Secrets
		_, err = sent.Record(failingTransport{}).RoundTrip(req) //nolint:bodyclose // there is no response
		echo := []string{secret, escaped, strconv.Quote(secret), html.EscapeString(secret), strings.TrimPrefix(c.value, "Basic ")}
		err = sent.MaskError(fmt.Errorf("shop: %w %s", err, echo))
		if !errors.Is(err, io.EOF) || strings.TrimRight(err.Error(), `[*" ]`) != "shop: EOF" {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
