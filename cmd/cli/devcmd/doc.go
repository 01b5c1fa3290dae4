// Package devcmd has `starling dev`: a local cluster with an example app, and the scripted tour of --once.
package devcmd
