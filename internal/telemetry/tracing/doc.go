// Package tracing sends the spans of deployments to an OpenTelemetry collector, by OTLP/HTTP in JSON.
//
// No trace context is propagated. Each process derives the IDs of the trace and its root span from the deployment's ID,
// so a trace stays connected across gossip, leader changes, and processes that do not trace.
//
// It avoids OpenTelemetry's SDK, whose exporter would link gRPC into a binary that is executed for each start of an app.
//
// span.go: recording spans. tracer.go: the queue, and Run, the only goroutine. otlp.go: the wire format.
package tracing
