// Package starling provides the domain types of Starling, a system that builds a commit and rolls it out to fleets of
// machines in several regions. To call a cluster's HTTP API with these types, use
// [github.com/starlingdeploy/starling/client].
//
// # Main types
//
//   - An [App] specifies where the code is ([SourceSpec]), how to build it ([BuildSpec]), and where and how to run it
//     ([DeploySpec]).
//   - A [Submission] requests a [Deployment], which moves from one [Phase] to the next until it succeeds, fails or is
//     cancelled. A [Plan] previews it, and each [Event] reports a change.
//   - An [Artifact] is the output of a build. Its [Manifest] lists files and chunks, and a [Digest] identifies it.
//   - A [Goal] is the release that machines should run for an app.
//   - A [Node] is a process of the cluster. A [Selector] matches machines by name, location and tags.
//
// # Errors
//
// Use [errors.Is] to test for [ErrNotFound], [ErrConflict], [ErrForbidden] and [ErrUnavailable]. A [FieldError]
// names the field that failed validation.
//
// # Fields and methods
//
// The types are aliases of those in [github.com/starlingdeploy/starling/pkg/starling], so the two are interchangeable.
// Import this package, whose names stay compatible across releases, and look up fields, methods and the values of
// constants there:
//
//	go doc github.com/starlingdeploy/starling/pkg/starling.Deployment
package starling
