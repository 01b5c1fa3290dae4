// Package artifact turns a tree of files into a manifest and content-defined
// chunks, signs and verifies manifests, and lays artifacts out on disk in place.
//
// Pack cuts the concatenated content of a tree's regular files by content, so that
// a new version shares most chunks with the one before. Sign and Verify put the
// manifest's exact bytes into a DSSE envelope that carries the signer's certificate
// chain. Tree holds a release on a machine: chunks are written where the files will
// stand, read back from there for peers, and cloned from other releases. Check and Mend
// (check.go, mend.go) compare it later with what was built, and repair it. written.go lists what an app has written there.
//
// The parts: walk.go, content.go, cut.go and pack.go on the way in, loss.go for what a manifest cannot carry, sign.go
// for envelopes, statement.go and attest.go for the provenance of builds,
// draft.go for lists of chunks ahead of a manifest, tree*.go for releases on disk, and reuse*.go for what they take from earlier ones.
package artifact
