// Package snapshotcmd has `starling operator snapshot`, which saves, inspects and restores a region's state.
package snapshotcmd
