// Package server assembles one server of a region. It holds the configuration, the wiring (parts.go), metrics and
// traces; all behaviour is in its subpackages, none of which imports it.
//
// Package replica has the state, proposals and terms. Each feature is a package with a Service that is built on it:
//
//   - its exported methods implement one interface of package httpapi;
//   - Routes returns its handlers of the internal protocol, which package rpcapi serves;
//   - Lead runs its loops for one term, and replica.Local holds its state for that term;
//   - its Config declares the interfaces that it needs of other features.
//
// Their tests share the fixtures in internal/servertest.
package server
