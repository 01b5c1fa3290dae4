package starling

import "fmt"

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
