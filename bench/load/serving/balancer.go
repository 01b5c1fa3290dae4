package serving

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/bench/load/outage"
	"github.com/starlingdeploy/starling/bench/load/testapp"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	// Requests are sent in batches, which wake the processes less often.
	batchesPerSecond = 2
	// visitorPatience also bounds the requests in progress.
	visitorPatience = 10 * time.Second
	maxBodyBytes    = 4096
)

// balancer sends requests to an app's endpoints in turn. It has no health checks and tries no second machine, so it hides no failure.
type balancer struct {
	app   *app
	delay time.Duration
	rate  int // requests per second
	done  func(outage.Request)

	mu    sync.Mutex
	lists []backends // the one in use, and those that are not due yet
}

type backends struct {
	due       time.Time
	endpoints []starling.Endpoint
}

// Visit sends rate requests per second to an app's endpoints until ctx ends. It calls done concurrently, for each.
func Visit(ctx context.Context, api *client.Client, name string, rate int, done func(failed bool)) error {
	b := balancer{app: &app{name: name, api: api, judge: outage.New(name, nil)}, rate: rate, done: func(r outage.Request) { done(r.Error != "") }}
	if err := b.run(ctx); ctx.Err() == nil {
		return err
	}
	return nil
}

func (a *app) judgeRequest(r outage.Request) {
	a.report(func(j *outage.Judge, now time.Time) {
		r.Done = now
		j.Request(r)
	})
}

func (b *balancer) run(ctx context.Context) error {
	list, err := b.app.api.Endpoints(ctx, b.app.name, "")
	if err != nil {
		return err
	}
	b.add(time.Now(), list.List)
	return rig.During(ctx, b.visit, func(ctx context.Context) error { return b.follow(ctx, list.Index) })
}

func (b *balancer) follow(ctx context.Context, index uint64) error {
	for {
		list, err := b.app.api.NextEndpoints(ctx, b.app.name, "", index, 20*time.Second)
		if errors.Is(err, starling.ErrUnavailable) {
			b.app.note("endpoints: %v", err)
			err = retry.Sleep(ctx, pollEvery)
		} else if err == nil && list.Index != index {
			index = list.Index
			b.add(time.Now(), list.List)
			var names []string
			for _, e := range list.List {
				names = append(names, e.Machine+"="+string(e.Health))
			}
			b.app.note("endpoints %v", names)
		}
		if err != nil {
			return fmt.Errorf("follow the endpoints of %s: %w", b.app.name, err)
		}
	}
}

// add schedules the healthy endpoints for use. If there is none it uses all, as cloud balancers do.
func (b *balancer) add(now time.Time, all []starling.Endpoint) {
	usable := slices.DeleteFunc(slices.Clone(all), func(e starling.Endpoint) bool { return e.Health != starling.EndpointHealthy })
	if len(usable) == 0 {
		usable = all
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lists = append(b.lists, backends{now.Add(b.delay), usable})
}

// pick returns the endpoint for the nth request, or the zero value if there is none.
func (b *balancer) pick(now time.Time, n int) starling.Endpoint {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.lists) > 1 && !now.Before(b.lists[1].due) {
		b.lists = b.lists[1:]
	}
	if list := b.lists[0].endpoints; len(list) > 0 {
		return list[n%len(list)]
	}
	return starling.Endpoint{}
}

// visit sends requests until ctx ends, and lets the last ones finish.
func (b *balancer) visit(ctx context.Context) error {
	transport := &http.Transport{MaxIdleConnsPerHost: b.rate, DisableCompression: true}
	defer transport.CloseIdleConnections()
	var requests sync.WaitGroup
	defer requests.Wait()
	for batch, n := 1, 0; retry.Sleep(ctx, time.Second/batchesPerSecond) == nil; batch++ {
		for ; n < batch*b.rate/batchesPerSecond; n++ {
			e := b.pick(time.Now(), n)
			requests.Go(func() { b.done(send(transport, e, "/page")) })
			if b.app.keep > 0 && n%pageEvery == 0 {
				openTab := n/pageEvery%openTabEvery == 0
				requests.Go(func() { b.loadPage(ctx, transport, openTab) })
			}
		}
	}
	return nil
}

func send(transport *http.Transport, e starling.Endpoint, path string) outage.Request {
	r := outage.Request{Machine: e.Machine, Sent: time.Now()}
	var err error
	if r.Release, err = get(transport, e, path); err != nil {
		r.Error = path + ": " + err.Error()
	}
	return r
}

func get(transport *http.Transport, e starling.Endpoint, path string) (release outage.Release, err error) {
	if e.Machine == "" {
		return release, errors.New("the app has no endpoint")
	}
	ctx, cancel := context.WithTimeout(context.Background(), visitorPatience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(e.Address, strconv.Itoa(e.Port))+path, nil)
	if err != nil {
		return release, err
	}
	res, err := transport.RoundTrip(req)
	if err != nil {
		return release, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxBodyBytes))
	if err != nil {
		return release, err
	}
	release.Bad = res.Header.Get(testapp.DefectHeader) != ""
	release.Version, err = strconv.Atoi(res.Header.Get(testapp.VersionHeader))
	if res.StatusCode != http.StatusOK {
		return release, errors.New(res.Status) // the proxy's own errors have no version
	}
	if !strings.HasPrefix(path, testapp.AssetPrefix) {
		return release, err
	}
	if string(body) != testapp.AssetContent(path) {
		return release, fmt.Errorf("wrong content %.60q", body)
	}
	return release, nil // an asset from the proxy has no version either
}
