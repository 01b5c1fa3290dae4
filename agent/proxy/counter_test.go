package proxy

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func (p *running) release(name string, backends ...string) {
	p.set(Routes{Protocol: starling.ProxyHTTP, Backends: backends, Release: name, FailFast: len(backends) == 0, AccessLog: true})
}

// take waits until that many requests have ended, and returns their counts and log.
func (p *running) take(requests int) (counts map[string]starling.TrafficCounts, log string) {
	p.t.Helper()
	counts = map[string]starling.TrafficCounts{}
	testenv.Until(p.t, time.Minute, "the requests have ended", func() bool {
		t := must(p.TakeTraffic(p.t.Context()))
		for name, c := range t.Releases {
			counts[name] = counts[name].Add(*c)
		}
		log += string(t.AccessLog)
		return strings.Count(log, "\n") >= requests
	})
	return counts, log
}

func (p *running) expectOne(release string, result outcome, requests, errors int64) starling.TrafficCounts {
	p.t.Helper()
	counts, log := p.take(1)
	if c := counts[release]; c.Requests != requests || c.Errors != errors || !strings.Contains(log, "result="+string(result)) {
		p.t.Fatalf("want %s of %s, got %v and %s", result, release, counts, log)
	}
	return counts[release]
}

func inBothVersions(t *testing.T, test func(t *testing.T, p *running, client *http.Client, http2 bool)) {
	t.Helper()
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		t.Run(fmt.Sprint("http2=", http2), func(t *testing.T) {
			p := start(t)
			test(t, p, p.client(http2), http2)
		})
	}
}

func answersAsAsked(release string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Release", release)
		switch how, code, _ := strings.Cut(r.URL.Path[1:], "/"); how {
		case "status":
			w.WriteHeader(http.StatusEarlyHints)
			w.WriteHeader(must(strconv.Atoi(code)))
		case "trailers-only":
			w.Header().Set("Grpc-Status", code)
		case "trailers":
			w.(http.Flusher).Flush()
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", code)
		case "cut":
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		}
	}
}

func TestCountsMatchTheClientsTallyAcrossSwitches(t *testing.T) {
	inBothVersions(t, func(t *testing.T, p *running, client *http.Client, http2 bool) {
		paths := []string{"/status/200", "/status/404", "/status/429", "/status/500", "/status/503", "/cut", "/trailers-only/5", "/trailers-only/13"}
		if http2 {
			paths = append(paths, "/trailers/0", "/trailers/1", "/trailers/3", "/trailers/2", "/trailers/14")
		}
		var backends [3]string
		var requests, errors [3]atomic.Int64
		for i := range backends {
			backends[i], _ = backendOf(t, answersAsAsked(strconv.Itoa(i)))
		}
		p.release("0", backends[0])
		var clients sync.WaitGroup
		for c := range 8 {
			clients.Go(func() {
				for i := range 100 {
					if i%20 == 10 {
						p.release(strconv.Itoa(c%3), backends[c%3])
					}
					res, err := client.Post("http://"+p.address+paths[(c+i)%len(paths)], "", io.MultiReader(strings.NewReader("body")))
					if err != nil {
						t.Error(err)
						return
					}
					_, err = io.ReadAll(res.Body)
					res.Body.Close()
					release, grpc := must(strconv.Atoi(res.Header.Get("Release"))), res.Header.Get("Grpc-Status")+res.Trailer.Get("Grpc-Status")
					if requests[release].Add(1); err != nil || res.StatusCode >= 500 || grpc == "2" || len(grpc) == 2 {
						errors[release].Add(1)
					}
				}
			})
		}
		clients.Wait()
		counts, _ := p.take(800)
		for i := range backends {
			if c := counts[strconv.Itoa(i)]; c.Requests != requests[i].Load() || c.Errors != errors[i].Load() || c.Timed() != c.Requests-c.Errors {
				t.Errorf("release %d: the client saw %d requests and %d errors, the proxy %v", i, requests[i].Load(), errors[i].Load(), c)
			}
		}
	})
}

// sendAsync sends a request in the background, and reads the response until leave is called.
func (p *running) sendAsync(client *http.Client, body io.Reader) (headed <-chan struct{}, leave func()) {
	ctx, cancel := context.WithCancel(p.t.Context())
	head := make(chan struct{})
	go func() {
		if res, err := client.Do(must(http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.address, body))); err == nil {
			close(head)
			_, _ = io.Copy(io.Discard, res.Body)
			res.Body.Close()
		}
	}()
	return head, cancel
}

func TestOwnErrorsAndHangsAreCounted(t *testing.T) {
	inBothVersions(t, func(t *testing.T, p *running, client *http.Client, _ bool) {
		p.release("down")
		p.post(client)
		p.expectOne("down", failed, 1, 1)

		arrived := make(chan struct{})
		backend, _ := backendOf(t, func(http.ResponseWriter, *http.Request) { arrived <- struct{}{}; <-t.Context().Done() })
		p.release("hangs", backend)
		_, leaveComplete := p.sendAsync(client, nil)
		body, upload := io.Pipe()
		p.sendAsync(client, body)
		fmt.Fprint(upload, "part")
		<-arrived
		<-arrived
		p.release("next")
		time.Sleep(abandonedAfter)
		if got := must(p.TakeTraffic(t.Context())).Waiting; got["hangs"] != 1 {
			t.Errorf("waiting: %v", got)
		}
		leaveComplete()
		p.expectOne("hangs", abandoned, 1, 1)
		upload.CloseWithError(context.Canceled)
		p.expectOne("hangs", canceled, 0, 0)
	})
}

func TestLatencyExcludesUploadsAndStreams(t *testing.T) {
	inBothVersions(t, func(t *testing.T, p *running, client *http.Client, _ bool) {
		const work = 20 * time.Millisecond
		backend, _ := backendOf(t, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			time.Sleep(work)
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			panic(http.ErrAbortHandler)
		})
		p.release("v1", backend)
		for _, uploads := range []bool{false, true} {
			var headed <-chan struct{}
			var leave func()
			least, began := work, time.Now()
			if uploads {
				body, upload := io.Pipe()
				headed, leave = p.sendAsync(client, body)
				time.Sleep(10 * work)
				least, began = 0, time.Now() // on a busy host the app may get the last byte before the proxy reads its clock
				upload.Close()
			} else {
				headed, leave = p.sendAsync(client, nil)
			}
			<-headed
			most := time.Since(began)
			time.Sleep(2 * incompleteAfter)
			leave()
			if got := slices.Index(p.expectOne("v1", incomplete, 1, 0).Latency, 1); got < starling.LatencyBucket(least) || got > starling.LatencyBucket(most) {
				t.Errorf("the latency is about %v, want %v to %v", starling.LatencyBound(float64(got)), least, most)
			}
		}
	})
}

func TestWhatIsCountedAndLogged(t *testing.T) {
	p := start(t)
	backend, _ := backendOf(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/socket":
			w.WriteHeader(http.StatusSwitchingProtocols)
		case "/events":
			w.Header().Set("Content-Type", "text/event-stream")
		case "/drop":
			panic(http.ErrAbortHandler)
		default:
			return
		}
		w.(http.Flusher).Flush()
		<-t.Context().Done()
	})
	for _, c := range []struct {
		target, header, logged string
		query                  bool
		requests, errors       int64
	}{
		{"/", "User-Agent: ELB-HealthChecker/2.0", "", false, 0, 0},
		{"/", "Content-Length: x", "", false, 0, 0},
		{"/", "Content-Length: 99", "status=413", false, 0, 0},
		{"/socket", "Upgrade: websocket", "status=101", false, 1, 0},
		{"/events", "Accept: */*", "status=200", false, 1, 0},
		{"/drop", "Accept: */*", "status=502", false, 1, 1},
		{"/a;id=secret?secret", "Authorization: secret", `path="/a" `, false, 1, 0},
		{"http://me:secret@shop.example/a?b=c#secret", "Cookie: secret", `path="/a?b=c" `, true, 1, 0},
		{"/\"\x1b[0m\u202e", "Accept: */*", `path="/\"\x1b[0m\u202e" `, false, 1, 0},
		{"/" + strings.Repeat("a", 9000), "Accept: */*", `a..." `, false, 1, 0},
	} {
		p.set(Routes{Protocol: starling.ProxyHTTP, Backends: []string{backend}, Release: "v1", BufferBytes: 10, AccessLog: true, AccessLogQuery: c.query})
		conn, in := p.dial()
		fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: x\r\n%s\r\n\r\n", c.target, c.header)
		must(in.ReadString('\n'))
		counts, log := p.take(min(1, len(c.logged)))
		if got := counts["v1"]; got.Requests != c.requests || got.Errors != c.errors || !strings.Contains(log, c.logged) || strings.Contains(log, "secret") {
			t.Errorf("%.40q with %s: %v, %s", c.target, c.header, got, log)
		}
	}
}

func TestUncollectedTrafficIsBounded(t *testing.T) {
	const requests = 3000
	p := start(t, func(s *server) {
		for i := range requests {
			s.counter.add(&record{routes: &Routes{Release: strconv.Itoa(i), AccessLog: true}, latency: time.Hour, request: traits{target: strings.Repeat("/", 3000)}}, succeeded)
		}
	})
	got := must(p.TakeTraffic(t.Context()))
	log := string(got.AccessLog)
	if len(got.Releases) != maxCountedReleases || !strings.HasSuffix(log, fmt.Sprintf("dropped=%d\n", requests-strings.Count(log, "path="))) {
		t.Errorf("%d releases and %d bytes of log", len(got.Releases), len(log))
	}
}

// BenchmarkCounting reports the throughput with counting as a share of that without. Short rounds alternate,
// and the median of their ratios ignores other load on the host.
func BenchmarkCounting(b *testing.B) {
	for _, http2 := range []bool{false, true} {
		b.Run(fmt.Sprint("http2=", http2), func(b *testing.B) {
			p := serveOn(b, must(net.Listen("tcp", "127.0.0.1:0")))
			backend, _ := backendOf(b, func(http.ResponseWriter, *http.Request) {})
			var clients [8]*http.Client
			for i := range clients {
				clients[i] = p.client(http2)
			}
			variants := []Routes{{}, {Release: "v1"}, {Release: "v1", AccessLog: true}}
			var counting, logging []float64
			for b.Loop() {
				var seconds [3]float64
				for _, i := range rand.Perm(len(variants)) {
					variants[i].Protocol, variants[i].Backends = starling.ProxyHTTP, []string{backend}
					p.set(variants[i])
					seconds[i] = p.timeRound(clients[:]).Seconds()
					must(p.TakeTraffic(b.Context()))
				}
				counting, logging = append(counting, seconds[0]/seconds[1]), append(logging, seconds[0]/seconds[2])
			}
			slices.Sort(counting)
			slices.Sort(logging)
			b.ReportMetric(counting[len(counting)/2], "counting/plain")
			b.ReportMetric(logging[len(logging)/2], "logging/plain")
		})
	}
}

func (p *running) timeRound(clients []*http.Client) time.Duration {
	began := time.Now()
	var sending sync.WaitGroup
	for _, client := range clients {
		sending.Go(func() {
			for range 10 {
				res, err := client.Get("http://" + p.address)
				if err != nil {
					p.t.Error(err)
					return
				}
				res.Body.Close()
			}
		})
	}
	sending.Wait()
	return time.Since(began)
}

func TestUnansweredRequestIsOneError(t *testing.T) {
	c := &counter{began: time.Now().Add(-unansweredAfter)}
	r := &record{counter: c, routes: &Routes{Release: "v1", AccessLog: true}, sent: true}
	c.await(r)
	if got := c.take(); got.Releases["v1"] == nil || got.Releases["v1"].Errors != 1 || len(got.AccessLog) > 0 {
		t.Errorf("while it waits: %+v", got)
	}
	r.responded(200, true)
	if got := c.take(); len(got.Releases)+len(c.open) > 0 || !strings.Contains(string(got.AccessLog), "status=200") {
		t.Errorf("after its response: %+v", got)
	}
}
