package proxy

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestProbesAreToldFromVisitors(t *testing.T) {
	const host, curl, browser = "\r\nHost: shop", "\r\nHost: shop\r\nUser-Agent: curl/8", "\r\nHost: shop\r\nUser-Agent: Mozilla/5.0"
	for _, c := range []struct {
		line, headers, check string
		probe                bool
	}{
		{"OPTIONS /anything", "", "/alive", true},
		{"GET /alive?full=1", curl, "/alive", true},
		{"GET /healthz", curl, "/", true},
		{"GET /", host, "", true},
		{"GET /", host + "\r\nUser-Agent: ELB-HealthChecker/2.0", "/alive", true},
		{"POST /grpc.health.v1.Health/Check", curl, "/alive", true},
		{"GET /", host, "/alive", false},
		{"GET /", curl, "/", false},
		{"GET /login", browser, "/login", false},
		{"POST /login", curl, "/login", false},
	} {
		r, refused := parseRequest([]byte(c.line+" HTTP/1.1"+c.headers+"\r\n\r\n"), forwarding{}, false)
		if refused != nil || r.isProbe(loggedTarget(r.target, false), HealthPath(&starling.Health{HTTP: "http://127.0.0.1:$PORT" + c.check})) != c.probe {
			t.Errorf("%+v: refused: %v", c, refused)
		}
	}
}

func TestOnlyVisitorsSuccessesAreTimedForTheAnalysis(t *testing.T) {
	inBothVersions(t, func(t *testing.T, p *running, client *http.Client, _ bool) {
		backend, _ := backendOf(t, answersAsAsked("a"))
		p.release("a", backend)
		var all, visits starling.TrafficCounts
		for i, path := range []string{"/healthz", "/status/200", "/status/404", "/status/401", "/status/500", "/trailers-only/5", "/trailers-only/4"} {
			res, err := client.Get("http://" + p.address + path)
			if err != nil {
				t.Fatal(err)
			}
			res.Body.Close()
			testenv.Until(t, time.Minute, "the request is counted", func() bool {
				if taken := must(p.TakeTraffic(t.Context())); taken.Releases != nil {
					all, visits = all.Add(*taken.Releases["a"]), visits.Add(*taken.Visits["a"])
				}
				return all.Requests > int64(i)
			})
		}
		got := []int64{visits.Probes, visits.Requests, visits.Timed(), visits.ClientErrors, visits.Refused, visits.Unrecognized, visits.Errors, visits.TimedOut}
		if !slices.Equal(got, []int64{1, 6, 1, 3, 2, 1, 2, 1}) || all.Timed() != 5 || visits.AsLogged().Requests != all.Requests {
			t.Errorf("for the analysis %+v, for metrics %+v", visits, all)
		}
	})
}

func TestHandshakesAreToldFromPages(t *testing.T) {
	for header, handshake := range map[string]bool{"Upgrade: WebSocket": true, "Upgrade: h2c": false, "Accept: */*": false} {
		request, refused := parseRequest([]byte("GET / HTTP/1.1\r\nHost: shop\r\n"+header+"\r\n\r\n"), forwarding{}, false)
		if refused != nil {
			t.Fatal(refused)
		}
		for status, upgraded := range map[int]bool{http.StatusSwitchingProtocols: true, http.StatusOK: false} {
			if q := (&record{request: request.traits, status: status}).visit(succeeded); q.WebSocket != handshake || q.Upgraded != upgraded {
				t.Errorf("%s, answered with %d: %+v", header, status, q)
			}
		}
	}
}
