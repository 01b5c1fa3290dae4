// Package signin gives sessions to those for whom an identity provider vouches, by OpenID Connect.
//
// A session is a text that a server has signed with its certificate's key. So it holds at once at every server of
// every region, and takes no room in any log. It says who somebody is; what they may do is decided elsewhere.
//
//   - config.go: whom a server believes.
//   - sessions.go: a session's beginning, renewal and end. pass.go: its signed form.
//   - people.go: the company's provider, whose client the server is. jobs.go: tokens of GitHub Actions and GitLab CI.
//   - providers.go: where Entra ID, Google and Okta differ from each other.
//   - machines.go: identity tokens with which machines enrol.
//   - issuer.go: an issuer's keys, and what every token of it must fulfil.
//
// It has no long-lived goroutines.
package signin
