// Package imagediff compares what a program sees in generated images under Starling and under podman.
//
// It has only tests. They need root, runc, crun, podman, bubblewrap, slirp4netns and a C compiler with a static C library.
//
//   - generate_test.go: the images. testdata/probe.c: the program.
//   - starling_test.go and podman_test.go: the two ways to run it.
//   - compare_test.go: the test. accepted_test.go: the differences that docs/containers.md summarizes.
package imagediff
