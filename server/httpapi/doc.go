// Package httpapi is the HTTP API under /v1: handlers, OpenAPI, server-sent events
// and bearer-token authorization.
//
// Files are named after what their routes are about. The rest is what all share:
//
//   - backend.go: what the handlers need of a server and of its parts.
//   - route.go: a request's way: authorization, its body, its handler. forward.go: which server answers it.
//   - needs.go: the permissions that routes can declare, and the one place that refuses for lack of them.
//   - decode.go, misfit.go, locate.go, problem.go: what is wrong with a request, and where in it.
//     problem_test.go asks that of all routes.
//   - blocking.go: reads that wait for a change. conditions.go: If-Match and If-None-Match.
//   - openapi.go, schemas.go: the description. The tests in conformance hold real servers to it.
//   - throttle.go: who asks too much, and what they are told. rates.go: the counting.
//   - events.go, fanout.go: the stream of all changes, encoded once for all who watch.
//   - stream.go: answers that go on. ui.go: the web page's files.
//
// Long-lived goroutines: a fan-out has one that reads events and one that follows progress, from its
// first watcher to its last. All others end with their request.
package httpapi
