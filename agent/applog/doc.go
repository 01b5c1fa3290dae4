// Package applog writes, rotates and reads the output of an app's processes, and masks secrets in it.
package applog
