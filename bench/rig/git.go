package rig

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"
)

// Files is the content of a release, by path.
type Files map[string]string

// Repository is a bare git repository, which the first commit creates. It is safe for concurrent use.
type Repository struct {
	Dir string

	mu   sync.Mutex
	head string
}

// Commit adds or replaces files on the branch main.
func (r *Repository) Commit(ctx context.Context, files Files) (parent, sha string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var in bytes.Buffer
	fmt.Fprintf(&in, "commit refs/heads/main\nmark :1\ncommitter Bench <bench@starling.example> %d +0000\ndata 6\nUpdate\n", time.Now().Unix())
	if r.head != "" {
		fmt.Fprintf(&in, "from %s\n", r.head)
	} else if _, err := Git(ctx, ".", nil, "init", "--bare", "--template=", "-b", "main", r.Dir); err != nil {
		return "", "", err
	}
	for name, content := range files {
		fmt.Fprintf(&in, "M 644 inline %s\ndata %d\n%s\n", name, len(content), content)
	}
	in.WriteString("\nget-mark :1\n")
	if sha, err = Git(ctx, ".", &in, "--git-dir="+r.Dir, "fast-import", "--quiet"); err != nil {
		return "", "", err
	}
	parent, r.head = r.head, sha
	return parent, sha, nil
}

// Git runs git in a folder, and returns its output. stdin may be nil.
func Git(ctx context.Context, dir string, stdin io.Reader, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", append([]string{"-C", dir, "-c", "user.name=Bench", "-c", "user.email=bench@starling.example",
		"-c", "commit.gpgsign=false", "-c", "core.fsync=none", "-c", "maintenance.auto=false"}, args...)...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = stdin, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
