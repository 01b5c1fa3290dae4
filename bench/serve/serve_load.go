package serve

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/starlingdeploy/starling/bench/rig"
)

// Answer serves a short text on $PORT until it is killed. It represents a program that is unaware of Starling.
func Answer() error {
	signal.Reset()
	s := &http.Server{Addr: "127.0.0.1:" + os.Getenv("PORT"), ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "hello\n") // fails only if the client has disconnected
	})}
	if os.Getenv("LISTEN_PID") != strconv.Itoa(os.Getpid()) {
		return s.ListenAndServe()
	}
	f := os.NewFile(3, "main")
	l, err := net.FileListener(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return s.Serve(l)
}

// Served summarizes the clients' requests.
type Served struct {
	Requests int64        `json:"requests"`
	Failed   int64        `json:"failed"`
	First    string       `json:"first_failure,omitempty"`
	PerS     float64      `json:"per_s"` // median over the rounds, like the latency percentiles
	MS       rig.Quantile `json:"ms"`
	// Again is how many of the failed requests were sent on a kept connection that was closed before the answer began.
	// Some clients would send those again, which is safe only for idempotent requests.
	Again int64 `json:"again"`
}

// load is a group of closed-loop clients of one address: each sends its next request when it has a response.
type load struct {
	began   time.Time
	cancel  context.CancelFunc
	all     sync.WaitGroup
	clients []*loadClient
	elapsed time.Duration
}

type loadClient struct {
	rig.Connection
	request         []byte
	fresh           bool // a new connection for each request
	failed, again   int64
	first           error
	times           *hdrhistogram.Histogram
	histogramFailed error
}

func newLoadClient(at, method string, fresh bool) *loadClient {
	return &loadClient{Dial: rig.DialTCP(at), request: []byte(requestText(method, at)), fresh: fresh}
}

// requestText returns an HTTP request. A POST has a body, so that no proxy may repeat it.
func requestText(method, host string) string {
	head := method + " / HTTP/1.1\r\nHost: " + host + "\r\n"
	if method == http.MethodPost {
		return head + "Content-Length: 5\r\n\r\nhello"
	}
	return head + "\r\n"
}

func startLoad(ctx context.Context, at, method string, clients int) *load {
	l := &load{began: time.Now()}
	ctx, l.cancel = context.WithCancel(ctx)
	for i := range clients {
		a := newLoadClient(at, method, i%2 == 0)
		a.times = rig.NewLatencies()
		l.clients = append(l.clients, a)
		l.all.Go(func() {
			for ctx.Err() == nil && a.histogramFailed == nil {
				began := time.Now()
				if err := a.ask(); err != nil {
					a.failed++
					if a.first == nil {
						a.first = err
					}
				}
				a.histogramFailed = rig.Record(a.times, time.Since(began))
			}
			a.Close()
		})
	}
	return l
}

func (l *load) stop() error {
	l.cancel()
	l.all.Wait()
	l.elapsed = time.Since(l.began)
	for _, a := range l.clients {
		if a.histogramFailed != nil {
			return a.histogramFailed
		}
	}
	return nil
}

// ask sends one request and reads its answer. It never sends the request again.
func (a *loadClient) ask() error {
	if a.fresh {
		defer a.Close()
	}
	// The end of a round must not interrupt a request, which would count as failed.
	stale, err := a.Exchange(context.Background(), a.request, func(res *http.Response) error {
		if _, err := io.Copy(io.Discard, res.Body); err != nil || res.StatusCode == http.StatusOK {
			return err
		}
		return errors.New(res.Status)
	})
	if stale {
		a.again++
	}
	return err
}

// servedOf sums up rounds.
func servedOf(rounds []*load) Served {
	var out Served
	var perS, p50, p99 []float64
	for _, l := range rounds {
		all := rig.NewLatencies()
		for _, a := range l.clients {
			all.Merge(a.times)
			out.Failed += a.failed
			out.Again += a.again
			if a.first != nil && out.First == "" {
				out.First = a.first.Error()
			}
		}
		q := rig.QuantileMS(all)
		out.Requests += all.TotalCount()
		out.MS.Max = max(out.MS.Max, q.Max)
		perS, p50, p99 = append(perS, float64(all.TotalCount())/l.elapsed.Seconds()), append(p50, q.P50), append(p99, q.P99)
	}
	out.PerS, out.MS.P50, out.MS.P99 = rig.Median(perS), rig.Median(p50), rig.Median(p99)
	return out
}
