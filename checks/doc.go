// Package checks has only the tests of the scripts in its folder. README.md describes them.
package checks
