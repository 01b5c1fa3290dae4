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

	"github.com/starlingdeploy/starling/pkg/starling"
)

const maxAnswerBytes = 1 << 20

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
