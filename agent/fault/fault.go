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

// fault is a recovered panic.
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

// Try is Safely for a function that also returns a value.
func Try[T any](do func() (T, error)) (out T, err error) {
	if bug := Catch(func() { out, err = do() }); bug != nil {
		var none T
		return none, bug
	}
	return out, err
}

// Safely is Catch for a function that returns an error.
func Safely(do func() error) error {
	_, err := Try(func() (struct{}, error) { return struct{}{}, do() })
	return err
}

// panicked returns the file and line of the current panic. It must be called from a deferred function.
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

// Log logs a recovered panic with its stack trace. It ignores other errors.
func Log(log *slog.Logger, err error) {
	if f, ok := errors.AsType[*fault](err); ok {
		log.Error("internal error: please report this bug", "fault", f.what, "at", f.where, "stack", string(f.stack))
	}
}
