package starling

import (
	"fmt"
	"strings"
)

// CopiesState says whether an artifact can be deployed.
type CopiesState string

// The states of an artifact's copies.
const (
	CopiesAvailable CopiesState = "available" // a complete copy exists
	CopiesRebuild   CopiesState = "rebuild"   // none exists, and its commit would be built again
	CopiesLost      CopiesState = "lost"      // none exists, so a deployment is refused
	CopiesUnknown   CopiesState = "unknown"   // none was found, but not every place could be checked
)

// Copies says where an artifact's files are. Each list has region names.
type Copies struct {
	State       CopiesState `json:"state"`
	Caches      []string    `json:"caches,omitempty"`
	Machines    []string    `json:"machines,omitempty"`
	ObjectStore []string    `json:"object_store,omitempty"`
	Unchecked   []string    `json:"unchecked,omitempty"` // where a leader, cache, machine or object store did not respond
}

// Gone reports whether it is certain that no copy exists. c may be nil.
func (c *Copies) Gone() bool {
	return c != nil && (c.State == CopiesLost || c.State == CopiesRebuild)
}

// String describes the copies in a few words.
func (c *Copies) String() string {
	switch {
	case c == nil:
		return "-"
	case c.State == CopiesRebuild:
		return "gone; will be built again"
	case c.State == CopiesLost:
		return "gone"
	case c.State == CopiesUnknown:
		return "none found; cannot check all of " + strings.Join(c.Unchecked, ", ")
	}
	var places []string
	add := func(place string, regions []string) {
		if len(regions) > 0 {
			places = append(places, fmt.Sprintf("%s (%s)", place, strings.Join(regions, ", ")))
		}
	}
	add("caches", c.Caches)
	add("machines", c.Machines)
	add("object store", c.ObjectStore)
	return strings.Join(places, ", ")
}
