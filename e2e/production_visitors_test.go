package e2e

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/net/websocket"

	"github.com/starlingdeploy/starling/e2e/visitors"
	"github.com/starlingdeploy/starling/internal/testenv"
)

// otherApps are served beside the shop: WebSockets without overlap, and gRPC behind the proxy.
const otherApps = `
app "chat" {
  deploy {
    targets = "role == web"
    hosts   = ["chat.example"]
    run     = ["sh", "-c", "RELEASE=$(cat release) LISTEN_HOST=0.0.0.0 exec %[1]s websocket"]
    switch  = "stop-first"
    health { http = "http://127.0.0.1:$PORT/" }
  }
}
---
app "stock" {
  deploy {
    targets = "role == web"
    hosts   = ["stock.example"]
    run     = ["sh", "-c", "RELEASE=$(cat release) exec %[1]s grpc-go"]
    switch  = "proxy"
    proxy { protocol = "http" }
    health { exec = ["%[1]s", "grpc-check", "127.0.0.1:$PORT"] }
  }
}
`

// addOtherApps deploys two more apps while Traefik runs.
func (g *productionGuide) addOtherApps() {
	program := filepath.Join(g.t.TempDir(), "programs")
	source, err := filepath.Abs("switching/testdata/programs")
	g.ok(err)
	g.shell(fmt.Sprintf("go -C %q build -buildvcs=false -o %q .", source, program))
	for app := range strings.SplitSeq(fmt.Sprintf(otherApps, program), "---") {
		g.shell("starling app apply " + testenv.WriteFile(g.t, "starling.hcl", app))
	}
	g.deployOtherApps("one")
}

func (g *productionGuide) deployOtherApps(release string) {
	dir := filepath.Dir(testenv.WriteFile(g.t, "release", release))
	g.changeOtherApps(fmt.Sprintf(`starling deploy $app --artifact "$(starling artifact push %q --app $app | awk 'NR == 1 {print $1}')"`, dir), release)
}

// changeOtherApps runs a command for both apps at once, and waits until the release answers through Traefik.
func (g *productionGuide) changeOtherApps(command, release string) {
	g.t.Log(g.shell(fmt.Sprintf("app=chat; %[1]s & app=stock; %[1]s; wait $!", command)))
	for _, ask := range []func() (string, error){g.traefik.chat, g.traefik.grpc()} {
		g.eventually(2*time.Minute, func() error {
			got, err := ask()
			if err == nil && !strings.HasSuffix(got, release) {
				err = fmt.Errorf("got %q, want release %s", got, release)
			}
			return err
		})
	}
}

// startVisitors sends requests to all apps until stop is called. None is repeated, and none may fail.
func (g *productionGuide) startVisitors() (stop func()) {
	crowd := visitors.New(g.t)
	for name, ask := range map[string]func() (string, error){
		"POST to shop":      g.traefik.post("https://shop.example/orders", "text/plain", ""),
		"POST to chat":      g.traefik.post("https://chat.example/", "text/plain", "hello"),
		"WebSocket to chat": g.traefik.chat,
		"gRPC to stock":     g.traefik.grpc(),
	} {
		const maxShown = 10
		failed := 0
		crowd.Go(func(r *visitors.Request) time.Duration {
			if _, r.Err = ask(); r.Err != nil && failed < maxShown {
				failed++
				g.t.Errorf("%s: %s: %v", time.Now().Format(time.StampMilli), name, r.Err)
			}
			return 100 * time.Millisecond
		}, nil)
	}
	return func() { g.t.Logf("%d requests were sent", len(crowd.Stop())) }
}

// grpc returns a function that makes a call with an empty message.
func (h *traefikHost) grpc() func() (string, error) {
	return h.post("https://stock.example/matrix.Release/Name", "application/grpc", "\x00\x00\x00\x00\x00")
}

// post returns a function that sends the request on a kept connection, and returns the response's body.
func (h *traefikHost) post(url, contentType, body string) func() (string, error) {
	visitor := h.client()
	return func() (string, error) {
		res, err := visitor.Post(url, contentType, strings.NewReader(body))
		if err != nil {
			return "", err
		}
		defer res.Body.Close()
		answer, err := io.ReadAll(res.Body)
		if res.StatusCode != http.StatusOK || contentType == "application/grpc" && res.Trailer.Get("Grpc-Status") != "0" {
			err = errors.Join(err, fmt.Errorf("%s %v %q %v", res.Status, res.Header, answer, res.Trailer))
		}
		return string(answer), err
	}
}

// chat exchanges a message on a new WebSocket.
func (h *traefikHost) chat() (answer string, err error) {
	conn, err := tls.Dial("tcp", h.https, &tls.Config{RootCAs: h.roots, ServerName: "chat.example"})
	if err != nil {
		return "", err
	}
	defer conn.Close()
	config, err := websocket.NewConfig("wss://chat.example/", "https://chat.example")
	if err = errors.Join(err, conn.SetDeadline(time.Now().Add(time.Minute))); err != nil {
		return "", err
	}
	socket, err := websocket.NewClient(config, conn)
	if err != nil {
		return "", err
	}
	defer socket.Close()
	err = errors.Join(websocket.Message.Send(socket, "hello"), websocket.Message.Receive(socket, &answer))
	return answer, err
}
