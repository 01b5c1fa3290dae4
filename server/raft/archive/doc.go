// Package archive compresses finished deployments into the segments that the state stores, reads them back, and decides
// which to archive or drop. It does no I/O.
package archive
