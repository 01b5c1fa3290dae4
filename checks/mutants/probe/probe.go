// Package probe is what instrumented code calls: checks/mutants replaces each mutated expression by one of these functions.
// A function gives the expression's original value, unless its id is the active mutant.
package probe

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"time"
)

// The environment of an instrumented test.
const (
	ActiveVariable = "STARLING_MUTANT"       // the id of the active mutant
	TraceVariable  = "STARLING_MUTANT_TRACE" // a file that gets the id of each mutant that would have changed a value
)

var (
	active, _ = strconv.Atoi(os.Getenv(ActiveVariable)) // ids start at 1
	trace     = os.Getenv(TraceVariable)
	traced    [1 << 16]atomic.Bool
)

// On reports whether a mutant is active. Call it only where the mutant makes a difference.
func On(id int) bool {
	if trace == "" {
		return id == active
	}
	if !traced[id].Load() && !traced[id].Swap(true) {
		if err := record(id); err != nil {
			panic(err)
		}
	}
	return false
}

func record(id int) error {
	f, err := os.OpenFile(trace, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, id)
	return cmp.Or(err, f.Close())
}

// Value returns the original or the mutated value.
func Value[T comparable](id int, original, mutated T) T {
	if original != mutated && On(id) {
		return mutated
	}
	return original
}

type number interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~uintptr | ~float32 | ~float64
}

func Less[T cmp.Ordered](id int, a, b T) bool           { return Value(id, a < b, a <= b) }
func LessOrEqual[T cmp.Ordered](id int, a, b T) bool    { return Value(id, a <= b, a < b) }
func Greater[T cmp.Ordered](id int, a, b T) bool        { return Value(id, a > b, a >= b) }
func GreaterOrEqual[T cmp.Ordered](id int, a, b T) bool { return Value(id, a >= b, a > b) }
func Before(id int, a, b time.Time) bool                { return Value(id, a.Before(b), !a.After(b)) }
func After(id int, a, b time.Time) bool                 { return Value(id, a.After(b), !a.Before(b)) }
func Add[T number](id int, a, b T) T                    { return Value(id, a+b, a-b) }
func Subtract[T number](id int, a, b T) T               { return Value(id, a-b, a+b) }

// Min and Max ignore one argument: the mutant id returns a, and id+1 returns b.
func Min[T cmp.Ordered](id int, a, b T) T { return Value(id+1, Value(id, min(a, b), a), b) }
func Max[T cmp.Ordered](id int, a, b T) T { return Value(id+1, Value(id, max(a, b), a), b) }
