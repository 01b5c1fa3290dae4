// Package notify writes what sinks are told of deployments, in their forms, and posts it.
// When, how often and what became of it is for the caller. message.go says what, form.go in which
// form, post.go where to it may go, wait.go how long a receiver asks to wait, status.go what is peculiar to GitHub and GitLab.
package notify
