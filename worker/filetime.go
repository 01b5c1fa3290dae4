package worker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/builds/filetime"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxKnownTimes = 20_000
	// commitClockSkew is how far a committer's clock may be ahead of the servers'.
	commitClockSkew = 10 * time.Second
)

// knownTimes remembers the file times of artifacts, which saves fetching their manifests.
type knownTimes struct {
	mu       sync.Mutex
	byDigest map[starling.Digest]int64
}

func (k *knownTimes) get(d starling.Digest) int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.byDigest[d]
}

func (k *knownTimes) put(d starling.Digest, seconds int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.byDigest == nil || len(k.byDigest) >= maxKnownTimes {
		k.byDigest = map[starling.Digest]int64{}
	}
	k.byDigest[d] = seconds
}

// fileTime returns the time of the files in m. sha is their commit, or empty for an imported image.
func (p *packer) fileTime(ctx context.Context, m *starling.Manifest, sha string, epoch int64) int64 {
	isImage := sha == "" || p.job.App.Deploy.Container != nil // layers have their own times
	isFixed := !isImage && p.w.envWith(p.job.App.Build.Env)["SOURCE_DATE_EPOCH"] != ""
	var earlier []filetime.Earlier
	if before := p.before(); before != nil {
		p.w.times.put(p.job.Running, before.Time)
		running := filetime.Earlier{Digest: p.job.Running, Time: before.Time, Bytes: -1}
		running.Displaced = before.Time > epoch && !isFixed // If-Modified-Since needs a later time
		if slices.Equal(m.Chunks, before.Chunks) {          // cheaper than encoding m
			running.Bytes = before.Bytes()
		}
		earlier = append(earlier, running)
	}
	if !isImage && !isFixed {
		earlier = append(earlier, p.artifactsSince(ctx, sha, time.Unix(epoch, 0))...)
	}
	seconds, collides := filetime.Choose(m, epoch, p.w.clock.now().Unix(), earlier)
	switch {
	case collides && isImage:
		return epoch
	case collides && isFixed:
		p.out.printf("warning: SOURCE_DATE_EPOCH gives changed files the same time as in the running release, so browsers may keep old pages")
		return epoch
	}
	return seconds
}

// artifactsSince returns the app's artifacts that may have a commit's time. A new commit usually has none.
func (p *packer) artifactsSince(ctx context.Context, sha string, committed time.Time) (earlier []filetime.Earlier) {
	ctx, cancel := context.WithTimeout(ctx, runningWithin)
	defer cancel()
	for _, a := range p.job.Artifacts {
		if a.SHA != sha && a.CreatedAt.Add(commitClockSkew).Before(committed) {
			continue
		}
		if p.w.times.get(a.Digest) == 0 {
			if m := p.w.manifestOf(ctx, a.Digest); m != nil {
				p.w.times.put(a.Digest, m.Time)
			}
		}
		earlier = append(earlier, filetime.Earlier{Digest: a.Digest, Bytes: a.Bytes, Time: p.w.times.get(a.Digest), Displaced: a.SHA == sha})
	}
	return earlier
}
