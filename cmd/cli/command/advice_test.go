package command

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestHintSaysThatNoAddressIsSet(t *testing.T) {
	host := strings.TrimPrefix(testenv.ClosingServer(t), "http://")
	// The test must not connect to whatever listens at the default address.
	a := Flags{Config: client.Config{HTTP: &http.Client{Transport: &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", host) },
	}}}}
	c, err := client.New(a.Config)
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Apps(t.Context())
	if text := ErrorText(view.Style{}, a.explain(t.Context(), err)); !strings.Contains(text, "hint: STARLING_ADDR is not set") {
		t.Error(text)
	}
}
