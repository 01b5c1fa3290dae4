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
}
