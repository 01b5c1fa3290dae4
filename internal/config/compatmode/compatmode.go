// Package compatmode reads STARLING_COMPAT, which selects the behaviour of release 0.3.0 where 0.4.0 contradicts it.
// docs/upgrade.md lists those cases.
package compatmode

import "fmt"

// Variable is the environment variable that commands and servers read.
const Variable = "STARLING_COMPAT"

// Mode is the release whose behaviour applies.
type Mode int

// The modes.
const (
	Current Mode = iota
	Release03
)

// Parse reads the value of Variable.
func Parse(value string) (Mode, error) {
	switch value {
	case "", "0.4", "0.4.0":
		return Current, nil
	case "0.3", "0.3.0":
		return Release03, nil
	}
	return Current, fmt.Errorf("%s=%.40q is not supported: set it to 0.3, or unset it", Variable, value)
}
