// Package api measures the servers' API: submissions, the job queue beside PostgreSQL, and a client that never stops.
package api
