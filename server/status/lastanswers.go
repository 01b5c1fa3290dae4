package status

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/google/renameio/v2/maybe"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/deploy"
)

// Pace of the background queries. Larger clusters are asked less often.
const (
	pollMin        = 2 * time.Second // while the state changes
	pollPerApp     = 50 * time.Millisecond
	pollPerMachine = 200 * time.Microsecond
	pollMax        = 30 * time.Second
	saveEvery      = 5 * time.Minute // while no total changes
)

// lastAnswers holds each region's last answer.
type lastAnswers struct {
	mu      sync.Mutex
	regions map[string]control.RegionAnswer
}

// savedRegion is a region's entry in Config.TotalsFile.
type savedRegion struct {
	At     time.Time      `json:"at"`
	Totals map[string]int `json:"totals"` // machines, by app
}

// Run queries the regions until ctx ends, so that every server knows a region's totals before it falls silent.
func (s *Service) Run(ctx context.Context) error {
	var index uint64
	var polledAt, savedAt time.Time
	var saved map[string]savedRegion
	for pause, again := pollMin, false; retry.Sleep(ctx, pause) == nil; {
		v := s.replica.View()
		apps := len(v.Goals())
		pause = min(pollMax, pollMin+time.Duration(apps)*pollPerApp+time.Duration(v.CountMachines())*pollPerMachine)
		changed := v.Index() != index
		if apps == 0 || !changed && !again && time.Since(polledAt) < pollMax {
			continue
		}
		answers := s.queryRegions(ctx, countQuery{shared: true})
		index, polledAt = v.Index(), time.Now()
		again = changed || slices.ContainsFunc(answers, func(r control.RegionAnswer) bool { return r.Silent && !v.Lost(r.Region) })
		totals := totalsOf(answers)
		if time.Since(savedAt) < saveEvery && maps.EqualFunc(saved, totals, func(a, b savedRegion) bool { return maps.Equal(a.Totals, b.Totals) }) {
			continue
		}
		saved, savedAt = totals, time.Now()
		if err := s.saveTotals(totals); err != nil {
			s.replica.Logger.Warn("cannot save the regions' machine totals", "err", err)
		}
	}
	return ctx.Err()
}

// LastStatuses returns the apps' status according to the last answers, without querying any region.
func (s *Service) LastStatuses() *starling.AppStatusList {
	return control.MergeStatus(s.replica.View(), "", s.last.of(s.regionNames()), s.replica.Now())
}

func (s *Service) regionNames() []string {
	names := append(s.replica.OtherRegions(s.replica.View()), s.replica.Region)
	slices.Sort(names)
	return names
}

// queryRegions asks every region for its counts. One that fails to answer keeps its previous ones.
func (s *Service) queryRegions(ctx context.Context, q countQuery) []control.RegionAnswer {
	names, began := s.regionNames(), s.replica.Now()
	out := s.last.of(names)
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() {
			within := deploy.ReadinessWithin
			if !out[i].Silent || q.shared { // many apps take longer to count, but users do not wait for a silent region
				within += s.maxAge(pageAge)
			}
			ctx, cancel := context.WithTimeout(ctx, within)
			defer cancel()
			if apps, err := s.countIn(ctx, name, q); err != nil {
				s.replica.Logger.Debug("cannot query a region's app counts", "other", name, "err", err)
				out[i] = s.last.markSilent(name)
			} else {
				out[i] = control.RegionAnswer{Region: name, Apps: apps, At: began}
				s.last.put(out[i])
			}
		})
	}
	wg.Wait()
	return out
}

func (l *lastAnswers) put(r control.RegionAnswer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.regions[r.Region] = r
}

func (l *lastAnswers) markSilent(region string) control.RegionAnswer {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.regions[region]
	r.Region, r.Silent = region, true
	l.regions[region] = r
	return r
}

func (l *lastAnswers) of(regions []string) []control.RegionAnswer {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]control.RegionAnswer, len(regions))
	for i, name := range regions {
		r, ok := l.regions[name]
		if !ok {
			r = control.RegionAnswer{Region: name, Silent: true}
		}
		out[i] = r
	}
	return out
}

func totalsOf(answers []control.RegionAnswer) map[string]savedRegion {
	out := map[string]savedRegion{}
	for _, r := range answers {
		totals := map[string]int{}
		for app, n := range r.Apps {
			if total := n.Total(); total > 0 {
				totals[app] = total
			}
		}
		out[r.Region] = savedRegion{r.At, totals}
	}
	return out
}

func (s *Service) saveTotals(totals map[string]savedRegion) error {
	if s.cfg.TotalsFile == "" {
		return nil
	}
	data, err := json.Marshal(totals)
	if err != nil {
		return err
	}
	return maybe.WriteFile(s.cfg.TotalsFile, data, 0o600)
}

// loadTotals restores the totals that this server knew before it restarted.
func (s *Service) loadTotals() error {
	data, err := os.ReadFile(s.cfg.TotalsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	var saved map[string]savedRegion
	if err := json.Unmarshal(data, &saved); err != nil {
		return err
	}
	for name, r := range saved {
		apps := map[string]rpc.AppCount{}
		for app, total := range r.Totals {
			apps[app] = rpc.AppCount{Name: name, Absent: total}
		}
		s.last.put(control.RegionAnswer{Region: name, Apps: apps, At: r.At, Silent: true})
	}
	return nil
}
