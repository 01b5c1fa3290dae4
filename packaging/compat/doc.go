// Package compat checks that the public interfaces of earlier releases still exist. It has only tests; `make compat` runs them.
//
// An interface is a set of one-line facts about the Go API, the command lines and the OpenAPI document.
// testdata/interfaces.txt holds each once, with its releases. Each must still be true, or be listed in DIFFERENCES.md.
// Facts are phrased so that a compatible addition removes none.
package compat
