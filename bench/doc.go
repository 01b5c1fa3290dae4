// Package bench measures Starling by scenario. Each scenario is a Config and a Run
// that returns a result with fixed JSON names, so that figures of two commits compare.
// Each subject has a folder, which README.md describes.
//
// Scenarios lists them for package trial, which makes flags, files, repeats, comparisons and
// pages of them. A new one is a function in its subject's folder, named in Scenarios: package
// trial's documentation says how it looks, packing/scenario_chunk.go is the least of them. An example file
// for it goes to scenarios/NAME.hcl. Those that run for long, such as load, are registered in cmd/starling-bench.
package bench
