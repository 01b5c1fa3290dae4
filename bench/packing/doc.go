// Package packing measures builds, and cutting their output into chunks.
package packing
