// Package sim has the scenarios that run simulators. Each simulator is in a subfolder, and runs production cores on virtual time.
package sim
