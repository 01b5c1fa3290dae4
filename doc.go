// Package starling is the import path by which outside programs use Starling's domain types: App, Deployment, Goal,
// Manifest and the rest. Every name here is an alias of the same name in
// [github.com/starlingdeploy/starling/pkg/starling], which has the code and its documentation.
package starling
