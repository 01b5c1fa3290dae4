package backup

import "github.com/starlingdeploy/starling/pkg/starling"

// problems lists what the region's nodes have reported.
func (s *Service) problems() []starling.ObjectStoreProblem { return nil }
