package starling

// WrittenFiles describes the files that a release has created or changed in its own directory on one machine.
// Other releases do not have them.
type WrittenFiles struct {
	Region  string   `json:"region"`
	Machine string   `json:"machine"`
	Dir     string   `json:"dir"`               // holds the release in files/, and in aside/ what the agent has moved out of it
	Paths   []string `json:"paths"`             // up to five examples, relative to Dir
	Count   int      `json:"count"`             // files found
	Partial bool     `json:"partial,omitempty"` // the search did not cover all files

	Previous bool `json:"previous,omitempty"` // another release has replaced this one
	// SetAside says that their releases are removed. Dir then has a directory for each, and stays until it is cleaned.
	SetAside bool `json:"set_aside,omitempty"`
	// Volumes says that Paths are a container's unnamed volumes, of which each release has its own.
	Volumes bool `json:"volumes,omitempty"`
}

// Cleaning is the result of removing the files that machines have set aside.
type Cleaning struct {
	Machines int      `json:"machines"`         // that are selected and alive
	Cleaned  int      `json:"cleaned"`          // of those; at most 256 in each region
	Errors   []string `json:"errors,omitempty"` // the first ones
}
