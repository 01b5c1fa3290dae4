package blobcache

import "sync"

const (
	regionUploads   = 4   // chunks sent to one other region at a time
	maxDestinations = 256 // regions with a send queue of their own
)

// destinations holds a send queue for each other region, so that a slow or capped path
// does not occupy the upload slots of machines and of faster regions.
type destinations struct {
	mu     sync.Mutex
	queues map[string]*turns
}

// limitTo returns the cap on chunks sent to a region; nil if there is none.
func (s *Server) limitTo(region string) *Limit {
	if region == s.cfg.Region || s.cfg.UploadTo == nil {
		return nil
	}
	return s.cfg.UploadTo(region)
}

// queueFor returns the queue in which chunks for a region wait.
func (s *Server) queueFor(region string) *turns {
	limit := s.limitTo(region)
	// Under a shared cap, only a shared queue can give the bandwidth to the most urgent artifact.
	if region == s.cfg.Region || s.cfg.Upload.Cap() > 0 && limit.Cap() == 0 {
		return s.turns
	}
	d := &s.destinations
	d.mu.Lock()
	defer d.mu.Unlock()
	if q := d.queues[region]; q == nil || q.limit != limit {
		if q == nil && len(d.queues) >= maxDestinations {
			return s.turns
		}
		d.queues[region] = newTurns(min(regionUploads, s.cfg.MaxUploads), s.cfg.MaxUploadsQueued, limit)
	}
	return d.queues[region]
}
