package pushes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	// homeSilentAfter ends the wait for a home that answers nothing, before a git host's timeout of 10 seconds.
	homeSilentAfter = 7 * time.Second
	pushTimeout     = time.Minute
	// maxConcurrentSubmissions is for each home of one push.
	maxConcurrentSubmissions = 64
)

// pushToAll submits a push for each app, at all homes concurrently. One failure does not stop the other apps. Nor does
// a sender that disconnects, because most git hosts do not retry.
func (s *Service) pushToAll(ctx context.Context, apps []*starling.App, req rpc.PushRequest) ([]rpc.PushAnswer, []error) {
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), pushTimeout, fmt.Errorf("%w: not submitted within %s", starling.ErrUnavailable, pushTimeout))
	defer cancel()
	byHome := map[string][]int{}
	for i, app := range apps {
		byHome[app.Home] = append(byHome[app.Home], i)
	}
	answers, errs := make([]rpc.PushAnswer, len(apps)), make([]error, len(apps))
	var homes sync.WaitGroup
	for home, indexes := range byHome {
		homes.Go(func() {
			ctx, giveUp := context.WithCancelCause(ctx)
			defer giveUp(nil)
			silence := time.AfterFunc(homeSilentAfter, func() {
				if home != s.replica.Region {
					giveUp(fmt.Errorf("%w: no answer within %s", starling.ErrUnavailable, homeSilentAfter))
				}
			})
			defer silence.Stop()
			var submissions sync.WaitGroup
			room := make(chan struct{}, maxConcurrentSubmissions)
			for _, i := range indexes {
				room <- struct{}{}
				submissions.Go(func() {
					defer func() { <-room }()
					req := req
					req.App = apps[i].Name
					if answers[i], errs[i] = s.pushTo(ctx, apps[i], req); errs[i] == nil {
						silence.Reset(homeSilentAfter)
					} else if ctx.Err() != nil {
						errs[i] = context.Cause(ctx)
					}
				})
			}
			submissions.Wait()
		})
	}
	homes.Wait()
	return answers, errs
}

// pushFailure names every app that has an error, grouped by home and cause. It returns nil if there is none.
func pushFailure(apps []*starling.App, errs []error) error {
	type cause struct{ home, text string }
	names := map[cause][]string{}
	var firsts []int
	for i, err := range errs {
		if err != nil {
			c := cause{apps[i].Home, err.Error()}
			if names[c] = append(names[c], apps[i].Name); len(names[c]) == 1 {
				firsts = append(firsts, i)
			}
		}
	}
	var groups []error
	for _, i := range firsts {
		noun, group := "app", names[cause{apps[i].Home, errs[i].Error()}]
		if len(group) > 1 {
			noun = "apps"
		}
		groups = append(groups, fmt.Errorf("%s %s, homed in region %s: %w", noun, strings.Join(group, ", "), apps[i].Home, errs[i]))
	}
	failed := errors.Join(groups...)
	if field, ok := errors.AsType[*starling.FieldError](failed); ok && len(apps) > 1 { // the HTTP API shows only the first field error
		return errors.Join(&starling.FieldError{Field: field.Field, Problem: failed.Error(), Hint: field.Hint}, failed)
	}
	return failed
}
