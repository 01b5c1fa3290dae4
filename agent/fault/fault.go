package fault

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// fault is a bug that was met.
type fault struct {
	what  string
	where string // file:line
	stack []byte
}

// Error implements error.
func (f *fault) Error() string {
	return fmt.Sprintf("a bug in this machine's agent: %s, at %s (see its log for the stack trace)", starling.Clip(f.what, 300), f.where)
}

// Catch calls do and returns a panic in it as a *fault.
func Catch(do func()) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = &fault{what: fmt.Sprint(v), where: panicked(), stack: debug.Stack()}
		}
	}()
	do()
	return nil
}

// Try is safely for what has a result.
func Try[T any](do func() (T, error)) (out T, err error) {
	if bug := Catch(func() { out, err = do() }); bug != nil {
		var none T
		return none, bug
	}
	return out, err
}

// Safely is caught for what may fail as well.
func Safely(do func() error) error {
	_, err := Try(func() (struct{}, error) { return struct{}{}, do() })
	return err
}

// panicked returns where this module's code has panicked, for a deferred function of caught.
func panicked() string {
	pcs := make([]uintptr, 64)
	frames := runtime.CallersFrames(pcs[:runtime.Callers(1, pcs)])
	for raised := false; ; {
		f, more := frames.Next()
		if raised && !strings.HasPrefix(f.Function, "runtime.") || !more {
			parts := strings.Split(f.File, "/")
			return fmt.Sprintf("%s:%d", strings.Join(parts[max(0, len(parts)-2):], "/"), f.Line)
		}
		raised = raised || f.Function == "runtime.gopanic"
	}
}

func Is(err error) bool {
	var f *fault
	return errors.As(err, &f)
}

// Log writes what err has of a fault's stack; other errors are of no concern here.
func Log(log *slog.Logger, err error) {
	if f, ok := errors.AsType[*fault](err); ok {
		log.Error("internal error: please report this bug", "fault", f.what, "at", f.where, "stack", string(f.stack))
	}
}
