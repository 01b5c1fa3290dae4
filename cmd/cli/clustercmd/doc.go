// Package clustercmd has the commands that set up and check a host: cluster and doctor. Package setup changes the host.
package clustercmd
