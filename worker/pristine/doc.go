// Package pristine lets a worker reuse a git checkout in which an untrusted build has run.
//
// A build can write anything in its checkout, including .git, so only the Record in the worker's memory is trusted. It
// has the inode, size, mode, mtime and ctime of each file as git wrote it. Programs cannot set the ctime, and every
// change to a file's content, attributes or links updates it. The file system must satisfy fsutil.TracksChanges, and no
// other process may modify the checkout during a call.
//
// For each build the caller writes a new .git/index, calls Record.Retain, has git write the missing files and calls
// Record.Seal. After the build it removes what Record.Survey lists.
//
//   - record.go: the record, and removing what differs from it.
//   - seal.go: recording a checkout, and renewing its modification times.
//   - survey.go: what a build has changed.
//   - index.go: git's index file.
//   - dir.go: directories, accessed without following symlinks.
package pristine
