package starling

import "slices"

// AppTraffic summarizes the HTTP requests that an app's proxies have counted.
type AppTraffic struct {
	Releases []TrafficSummary `json:"releases" doc:"Newest first"`
	NoData   int              `json:"no_data" doc:"Live machines that report no counts. They may have errors"`
	Unheard  []string         `json:"unheard,omitempty" doc:"Regions that did not answer, whose machines are not counted"`
}

// TrafficSummary is the traffic of one release in the last minute, or before it was replaced.
type TrafficSummary struct {
	Deployment string  `json:"deployment"`
	Machines   int     `json:"machines" doc:"Machines that run it and report counts"`
	Replaced   bool    `json:"replaced,omitempty" doc:"It no longer runs. The figures are from before the switch, not from the last minute"`
	Requests   int64   `json:"requests"`
	Errors     int64   `json:"errors"`
	Canceled   int64   `json:"canceled,omitempty" doc:"Other requests whose client left before the end of the response"`
	MedianMS   float64 `json:"median_ms,omitempty" doc:"Of visitors' successful requests; omitted if there were none"`
	P99MS      float64 `json:"p99_ms,omitempty"`

	ClosedRoute int64 `json:"closed_route,omitempty" doc:"Requests to routes that the previous release served, and that now refuse all visitors"`
}

// TrafficFor returns the app's traffic if it concerns a deployment, and otherwise nil.
func (s *AppStatus) TrafficFor(deployment string) *AppTraffic {
	current := s.Release != nil && s.Release.ID == deployment || s.Next != nil && s.Next.ID == deployment && s.Next.Phase == PhaseRollingOut
	if current || s.Traffic != nil && slices.ContainsFunc(s.Traffic.Releases, func(r TrafficSummary) bool { return r.Deployment == deployment }) {
		return s.Traffic
	}
	return nil
}
