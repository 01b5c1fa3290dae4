package rig

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/base/retry"
)

// Task is work that ends with its context at the latest.
type Task = func(context.Context) error

// Each returns a task that calls f for all items concurrently.
func Each[T any](items []T, f func(T, context.Context) error) Task {
	return func(ctx context.Context) error {
		g, ctx := errgroup.WithContext(ctx)
		for _, item := range items {
			g.Go(func() error { return f(item, ctx) })
		}
		return g.Wait()
	}
}

// During runs the background tasks until main returns. An error before that ends all of them, and later ones are ignored.
func During(ctx context.Context, main Task, background ...Task) error {
	g, ctx := errgroup.WithContext(ctx)
	running, stop := context.WithCancel(ctx)
	for _, t := range background {
		g.Go(func() error {
			if err := t(running); running.Err() == nil {
				return err
			}
			return nil
		})
	}
	g.Go(func() error {
		defer stop()
		return main(ctx)
	})
	return g.Wait()
}

// Eventually repeats a check until it passes. It returns the last error when the timeout has passed or ctx has ended.
func Eventually(ctx context.Context, every, timeout time.Duration, check func() error) error {
	for end := time.Now().Add(timeout); ; {
		if err := check(); err == nil || time.Now().After(end) || retry.Sleep(ctx, every) != nil {
			return err
		}
	}
}
