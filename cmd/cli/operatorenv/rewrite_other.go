//go:build !linux && !darwin

package operatorenv

import "os"

// rewrite writes the file in place, which keeps its owner and permissions.
func rewrite(name string, content []byte) error { return os.WriteFile(name, content, 0o600) }
