// Package signin issues sessions to people and CI jobs that authenticate with OpenID Connect.
//
// A session is a token that a server signs with its certificate's key. It is therefore valid immediately at every
// server of every region, and is not stored in any log. It carries only an identity; package rights handles
// authorization.
//
//   - config.go: the trusted issuers.
//   - sessions.go: creating, renewing and ending sessions. pass.go: their signed encoding.
//   - people.go: the OAuth client of the company's provider. jobs.go: tokens of GitHub Actions and GitLab CI.
//   - providers.go: the differences between Entra ID, Google and Okta.
//   - machines.go: identity tokens with which machines enrol.
//   - issuer.go: discovery, and verification of ID tokens.
//
// It has no long-lived goroutines.
package signin
