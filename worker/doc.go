// Package worker is a worker: it leases jobs from the leader of its region, fetches
// the commit with git, runs the app's command in a sandbox, streams the log, packs
// the output and uploads the chunks that the caches lack.
//
// Layout of the data directory, which one worker owns alone:
//
//	worker.lock       held while Run runs
//	gitconfig         what git reads instead of the user's and the system's settings
//	gitconfig-remote  the same beside those settings, where git talks to other hosts
//	dockerfile-engine the engine that the worker prefers, see dockerengine.go
//	mirrors/<hash>    one bare repository per URL; in its lfs what git-lfs has fetched
//	mirror-users      which apps have used which mirror
//	cache/<app>       tool caches that survive from one build of an app to its next
//	checkouts/<app>   the committed files that the app's last build left unmodified; gone when Run ends
//	saved/<app>       what of them the region's caches hold
//	bases/<app>       chunks of the app's latest releases, as patch bases: see keptbases.go
//	layers/<app>      base images, layers and cache mounts of a Dockerfile
//	work/job-*        one directory per build: src, tmp, home; gone when the build ends
//	work/job-*-git    the objects of its repositories, as hard links: see dotgit.go
//	work/hook-*       the same for a hook, src being the artifact
//
// # Parts
//
//   - worker.go, lease.go, job.go: slots that ask for jobs, heartbeats, and one build. hook.go: the
//     same for hooks that run once.
//   - outage.go: the services that a build uses, and which of their errors are waited out. gitstall.go: a silent git host.
//   - git.go, gitconfig.go, gitcredentials.go: running git.
//   - mirror.go, loose.go, ref.go, commitorder.go, late.go, commits.go: repositories, which commit a branch names, whether a
//     newer push has overtaken it, and what it brings.
//   - reuse.go, sourcepaths.go: comparing a job's inputs with earlier builds (package buildinputs).
//     unrelated.go: pushes that must leave an app as it is. tags.go: whether a build reads tags. filetime.go: the time of an artifact's files.
//   - look.go: branches and commits, for people who choose one.
//   - checkout.go, submodule.go, lfs.go, dotgit.go: a commit's files.
//   - keptcheckouts.go, incremental.go: checkouts between builds, and updating one (package pristine).
//   - run.go, env.go, sandbox.go, bwrap.go, toolchains.go, task.go, limits.go, tmpfs.go, priority.go: the command.
//     network.go: its network (package egress).
//   - dockerfile.go, baseimages.go, dockerengine.go: a Dockerfile instead (package engine).
//   - attest.go: the signed statement of a build.
//   - output.go, relocate.go, upload.go, keptbases.go, older.go, draft.go: what it leaves, into the caches, and told to other
//     regions while it is under way.
//   - savecache.go, restorecache.go, cachestate.go: tool caches that all workers share (package buildcache).
//     cacheusers.go: two jobs of one app.
//   - log.go: the log. janitor.go: old mirrors and caches.
//   - diskreport.go, cannotstart.go: reporting a full disk or a failed start. deletedapps.go, mirrorusers.go: removing the files of deleted apps.
//
// Long-lived goroutines, which Run waits for: one for each slot, one for hooks, one for looks, one that saves
// tool caches, one for disk reports, one that tests the engines, and the janitor; with each build and hook one for its heartbeats and one for its log.
//
// # Sandbox
//
// With bubblewrap a build gets its own user, mount, PID, IPC, UTS and
// network namespace, sees a read-only system, its checkout at /src and
// its app's cache at /cache, and holds no capability. Its /tmp and home lie in the
// workspace on disk, not in memory, so that they count as disk. With build.network a
// gateway connects it to other hosts; a hook shares the worker's network. Where bubblewrap is missing or
// does not work, New fails. With SandboxAuto, builds then run as plain processes of the worker's user, and every log and
// result says so. Either way, what a build has started is killed when its command ends.
//
// # Tool caches
//
// When a build has succeeded, and beside what comes next, the worker saves what has changed in the app's cache as chunks in
// the region's caches, and tells the leader. The leader names the newest such copy with each job, and prefers workers that
// have built the app. A worker without a cache for the app, or with one that lacks much of the copy, lays that out while it fetches the commit. Copies are of
// successful builds only, and none comes from a worker without a sandbox, where a build can write into all apps' folders.
// Whatever goes wrong with a copy, the build begins with an empty cache.
//
// # Limits
//
// Time and the size of one file are exact. Memory, processes and disk are watched:
// memory by summing the resident sets of the build's processes four times a second,
// since address-space limits (RLIMIT_AS, RLIMIT_DATA) break runtimes that reserve far
// more than they use, as Go, Java and the race detector do. Builds are also the
// kernel's first choice when memory runs out.
//
// # Sources
//
// A build's files are those of its commit, of the submodules and from Git LFS; what cannot
// be fetched fails it. Repositories are reached as the worker's user reaches them: with its
// ssh keys, credential helpers and git settings, none of which a build sees. A build finds a
// .git that answers describe, log and rev-parse, and that no artifact holds.
//
// The package runs on Linux only.
package worker
