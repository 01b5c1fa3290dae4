// Package testenv holds what the tests of all packages share: the test tiers, the programs under test, and polling.
// Only tests import it. docs/contributing/testing.md describes the tiers.
package testenv
