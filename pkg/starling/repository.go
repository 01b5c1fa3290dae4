package starling

import (
	"fmt"
	"slices"
	"strings"
)

// Limits of a repository query.
const (
	MaxListedRefs    = 1000 // branches, and as many tags
	MaxListedCommits = 30
	MaxAskedCommits  = 100 // commits whose subjects one query may request
)

// Repository lists the branches, tags and recent commits of an app's repository, as just read by a worker.
type Repository struct {
	Ref      string   `json:"ref"`      // the ref whose history Commits lists
	Branches []string `json:"branches"` // by name
	Tags     []string `json:"tags"`     // the highest version first
	Commits  []Commit `json:"commits"`  // first-parent history, newest first, with full IDs
}

// Plain returns r truncated to its limits, with text that is safe to print.
func (r Repository) Plain() Repository {
	names := func(all []string) []string {
		return slices.DeleteFunc(append([]string{}, all[:min(len(all), MaxListedRefs)]...), func(name string) bool {
			return CheckRef(name) != nil || textWithin(name, MaxRefBytes) != name
		})
	}
	out := Repository{textWithin(r.Ref, MaxRefBytes), names(r.Branches), names(r.Tags), []Commit{}}
	for _, c := range r.Commits[:min(len(r.Commits), MaxAskedCommits)] {
		if IsSHA(c.SHA) {
			c.Author, c.Subject = textWithin(c.Author, MaxCommitBytes), textWithin(c.Subject, MaxCommitBytes)
			out.Commits = append(out.Commits, c)
		}
	}
	return out
}

// Find returns the commit with a full id; nil if l is nil or does not list it.
func (l *CommitLog) Find(sha string) *Commit {
	if l == nil {
		return nil
	}
	for _, c := range l.Commits {
		if c.SHA != "" && strings.HasPrefix(sha, c.SHA) {
			c.SHA = sha
			return &c
		}
	}
	return nil
}

// DeployedCommit is a deployment and its commit.
type DeployedCommit struct {
	Deployment string `json:"deployment"`
	Commit     string `json:"commit"` // a SHA, or a ref that no worker has resolved
}

// Short returns the commit, abbreviated if it is a SHA.
func (c DeployedCommit) Short() string {
	if IsSHA(c.Commit) {
		return c.Commit[:12]
	}
	return c.Commit
}

// OutOfOrder says that a commit was submitted after one of its descendants.
type OutOfOrder struct {
	Older DeployedCommit `json:"older"`
	Newer DeployedCommit `json:"newer"`
}

func (o OutOfOrder) String() string {
	return fmt.Sprintf("commit %s is older than commit %s of the earlier deployment %s", o.Older.Short(), o.Newer.Short(), o.Newer.Deployment)
}
