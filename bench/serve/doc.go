// Package serve measures what the proxy and a switch of releases cost an app's clients.
package serve
