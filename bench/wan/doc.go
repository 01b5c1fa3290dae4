// Package wan measures replication between regions over emulated long links.
package wan
