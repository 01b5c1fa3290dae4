package replicator

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Regions that fetch an artifact at the same time divide the origin's work without coordination: each asks
// the origin for different chunks first (originOrder), and polls the others for what they have received.
const (
	pollsInFlight = 32
	pollTimeout   = 10 * time.Second
	// The pause between polls grows with the number of missing chunks, which keeps them below 128 kB/s.
	pollPause         = 100 * time.Millisecond
	pollPausePerChunk = 250 * time.Microsecond
)

// offer is what one source has of the chunks that a job lacks.
type offer struct {
	held        map[starling.Digest]bool
	queue       []starling.Digest // chunks in held that have not been requested yet
	unreachable bool              // the last poll failed
	polling     bool
	pollAfter   time.Time
	avoidUntil  time.Time // other sources are preferred
	busyUntil   time.Time // it is not asked at all
}

// polled is the result of a poll.
type polled struct {
	job   *job
	offer *offer
	held  map[starling.Digest]bool
	err   error
}

func (j *job) offer(region string) *offer {
	if j.offers == nil {
		j.offers = map[string]*offer{}
	}
	if j.offers[region] == nil {
		j.offers[region] = new(offer)
	}
	return j.offers[region]
}

// peers returns the reachable regions that are fetching the same artifact.
func (j *job) peers() []string {
	var regions []string
	for _, s := range j.sources {
		if s.Fetching && !j.offer(s.Region).unreachable {
			regions = append(regions, s.Region)
		}
	}
	return regions
}

// originOrder returns the order in which a region requests chunks from the origin. Its own share by
// rendezvous hashing comes first. The other regions' shares follow backwards, so that it takes over what a
// slow region would fetch last. For a draft they are left out: the build has not ended, so there is time to wait for them.
func originOrder(chunks []starling.Digest, self string, peers []string, draft bool) []starling.Digest {
	regions := append([]string{self}, peers...)
	byRank := make([][]starling.Digest, len(regions))
	for _, d := range chunks {
		rank := slices.Index(starling.Rendezvous(d, regions, len(regions)), self)
		byRank[rank] = append(byRank[rank], d)
	}
	if draft {
		return byRank[0]
	}
	for _, share := range byRank[1:] {
		slices.Reverse(share)
	}
	return slices.Concat(byRank...)
}

// startPolls asks the regions that are fetching a job's artifact which of its missing chunks they hold.
func (r *Replicator) startPolls(ctx context.Context, g *errgroup.Group, j *job, now time.Time) {
	for _, source := range j.sources {
		o := j.offer(source.Region)
		if !source.Fetching || o.polling || now.Before(o.pollAfter) || r.polls >= pollsInFlight {
			continue
		}
		j.remoteChunks = slices.DeleteFunc(j.remoteChunks, func(d starling.Digest) bool {
			_, missing := j.missing[d]
			return !missing
		})
		if len(j.remoteChunks) == 0 {
			return
		}
		o.polling = true
		r.polls++
		chunks := slices.Clone(j.remoteChunks)
		g.Go(func() error {
			held, err := poll(ctx, r.cfg.Client, source, chunks)
			r.polled <- polled{j, o, held, err}
			return nil
		})
	}
}

func (r *Replicator) finishPoll(p polled) {
	r.polls--
	o, chunks := p.offer, p.job.remoteChunks
	if o.unreachable = p.err != nil; o.unreachable {
		r.cfg.Logger.Debug("cannot ask a region which chunks it holds", "error", p.err)
	}
	o.polling, o.pollAfter = false, time.Now().Add(pollPause+pollPausePerChunk*time.Duration(len(chunks)))
	o.held, o.queue = p.held, slices.DeleteFunc(slices.Clone(chunks), func(d starling.Digest) bool { return !p.held[d] })
}

// poll asks each cache of a region about the chunks that it is the first to fetch.
func poll(ctx context.Context, client *blobcache.Client, source rpc.Source, chunks []starling.Digest) (map[starling.Digest]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	place := sourceCaches(source)
	ctx = blobcache.Among(ctx, place.Group())
	shares := map[string][]starling.Digest{}
	for _, d := range chunks {
		for _, name := range starling.Rendezvous(d, place.Names, 1) {
			shares[name] = append(shares[name], d)
		}
	}
	answers := make([][]bool, len(place.Names))
	var g errgroup.Group
	g.SetLimit(blobcache.MaxAskedCaches)
	for i, name := range place.Names {
		g.Go(func() (err error) {
			answers[i], err = client.Has(ctx, place.Addrs[name], shares[name])
			return err
		})
	}
	err := g.Wait()
	held := map[starling.Digest]bool{}
	for i, name := range place.Names {
		for k, has := range answers[i] {
			if has {
				held[shares[name][k]] = true
			}
		}
	}
	return held, err
}
