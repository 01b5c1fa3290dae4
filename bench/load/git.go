package load

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const maxAnswerBytes = 1 << 20

// repository is a bare git repository with a directory for each of its apps.
type repository struct {
	dir  string
	mu   sync.Mutex
	head string
}

func (r *repository) git(ctx context.Context, stdin io.Reader, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", append([]string{"--git-dir", r.dir, "-c", "core.fsync=none"}, args...)...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = stdin, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

// commit adds the records' releases to the branch main.
func (r *repository) commit(ctx context.Context, records []*record) (parent, sha string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var in bytes.Buffer
	fmt.Fprintf(&in, "commit refs/heads/main\nmark :1\ncommitter Load <load@starling.example> %d +0000\ndata 6\nUpdate\n", time.Now().Unix())
	if r.head != "" {
		fmt.Fprintf(&in, "from %s\n", r.head)
	} else if _, err := r.git(ctx, nil, "init", "--bare", "--template=", "-b", "main"); err != nil {
		return "", "", err
	}
	for _, rec := range records {
		files := rec.files()
		if rec.app.serves != nil {
			if files["run.sh"], err = rec.servingScript(); err != nil {
				return "", "", err
			}
		}
		for name, content := range files {
			fmt.Fprintf(&in, "M 644 inline %s/%s\ndata %d\n%s\n", rec.app.name, name, len(content), content)
		}
	}
	in.WriteString("\nget-mark :1\n")
	if sha, err = r.git(ctx, &in, "fast-import", "--quiet"); err != nil {
		return "", "", err
	}
	parent, r.head = r.head, sha
	return parent, sha, nil
}

// webhook sends push events as GitHub does.
type webhook struct {
	client      *http.Client
	url, secret string
}

// push announces a commit, and gives the records the IDs of the deployments that it created.
func (w *webhook) push(ctx context.Context, repo, parent, sha string, records []*record) error {
	body, err := json.Marshal(map[string]any{"ref": "refs/heads/main", "before": parent, "after": sha,
		"repository": map[string]string{"clone_url": repo, "default_branch": "main"}, "pusher": map[string]string{"name": "load"}})
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	mac := hmac.New(sha256.New, []byte(w.secret))
	mac.Write(body)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-GitHub-Event", "push")
	req.Header.Set("X-GitHub-Delivery", sha)
	req.Header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)))
	res, err := w.client.Do(req)
	if err != nil {
		return errors.Join(starling.ErrUnavailable, err)
	}
	answer, err := io.ReadAll(io.LimitReader(res.Body, maxAnswerBytes))
	switch err = errors.Join(err, res.Body.Close()); {
	case err != nil:
		return errors.Join(starling.ErrUnavailable, err)
	case res.StatusCode >= http.StatusBadGateway:
		return fmt.Errorf("webhook: %w: %.300s", starling.ErrUnavailable, answer)
	case res.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("webhook: %s: %.300s", res.Status, answer)
	}
	var outcome starling.PushOutcome
	if err := json.Unmarshal(answer, &outcome); err != nil {
		return fmt.Errorf("webhook: %w", err)
	}
	ids := map[string]string{}
	for _, d := range outcome.Deployments {
		ids[d.App] = d.ID
	}
	for _, r := range records {
		r.deployment.ID = ids[r.app.name]
	}
	return nil
}
