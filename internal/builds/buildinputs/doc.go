// Package buildinputs defines what a build's result depends on. An earlier artifact is reused only if all of these are equal:
//
//	input                                                     compared by
//	the app's name, repository, build block, source.paths,    the leader: starling.App.BuildKey
//	  architectures, and whether it is a container
//	the app's identity, which changes when it is deleted      the leader: Earlier.Outdated
//	the values of build.secrets                               the leader: Earlier.Outdated
//	the commit; with source.paths, only the selected files,   a worker: Links.Follow
//	  the targets of their symlinks, and .gitattributes
//	the tags in the commit's history, if the build read tags  a worker: Tags.Outdated
//
// A worker's toolchains and environment, the build cache and downloads are not inputs. With source.paths, nor are the
// commit's ID and time. `deploy --rebuild` covers those.
//
// The package does no I/O.
package buildinputs
