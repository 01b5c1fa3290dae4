package forward

import (
	"context"
	"fmt"
)

type urgentKey struct{}

// WithUrgency marks a request that takes a release out of service. Such a request fails fast if a region is unreachable.
func WithUrgency(ctx context.Context) context.Context {
	return context.WithValue(ctx, urgentKey{}, true)
}

// Urgent reports whether ctx derives from WithUrgency.
func Urgent(ctx context.Context) bool { return ctx.Value(urgentKey{}) != nil }

// UnreachableError says that an urgent request found no leader in its app's home region.
type UnreachableError struct {
	Region string
	Err    error
}

func (e *UnreachableError) Error() string {
	return fmt.Sprintf("the app's home is unreachable: %v", e.Err)
}

// Unwrap returns the last failure.
func (e *UnreachableError) Unwrap() error { return e.Err }
