// Package vault fetches the secrets of a machine's apps, stores them in memory, and masks them in text.
//
// Secrets are stored on a tmpfs or ramfs, so they survive a restart of the agent but not a reboot. They are never
// written to a disk, because an encryption key would have to be stored on the same machine. After a reboot, an app
// with secrets therefore needs one reachable server to start.
//
// Releases with the same secrets, versions and user share a folder:
//
//	LOCATION/starling-UID-HASH/   the root of one agent
//		.owner                    symlink to that agent's data directory
//		APP/FOLDER/all/NAME       every value, readable by the agent
//		APP/FOLDER/files/NAME     the secret files, owned by the app's user
//
// Running releases, later agents and applog.Masker depend on this layout.
//
//   - vault.go: fetching and removing secrets. files.go: writing and restoring a folder.
//   - location.go: choosing the file system, and the roots of agents. mask.go: masking.
//
// The package starts no goroutines.
package vault
