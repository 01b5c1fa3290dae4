// Package image measures deployments of container images, and builds of Dockerfiles.
package image
