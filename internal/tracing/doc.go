// Package tracing sends the spans of deployments to an OpenTelemetry collector, by OTLP/HTTP in JSON.
//
// No context travels between processes. The IDs of a trace and of its root span come from the deployment's ID, which all that
// work for it know: so a trace holds together over gossip, changes of leader, and processes that do not trace.
//
// It does without OpenTelemetry's SDK, whose exporter brings gRPC into a program that is executed for each start of an app.
//
// span.go: what processes record. tracer.go: the queue, and Run, the one goroutine. otlp.go: the wire format.
package tracing
