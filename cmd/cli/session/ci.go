package session

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	envIDToken = "STARLING_ID_TOKEN"
	// The job sets the audience. If the server chose it, the server could obtain a token for another service.
	envAudience = "STARLING_AUDIENCE"

	maxIDTokenBytes = 64 << 10
)

// jobSession is a CI job's session. It is never written to disk.
type jobSession struct {
	api *client.Client
	env func(string) string

	mu   sync.Mutex
	held credential
}

// Token implements client.TokenSource.
func (j *jobSession) Token(ctx context.Context) (string, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := j.held.renew(ctx, j.open); err != nil {
		return "", fmt.Errorf("sign in as a CI job: %w", err)
	}
	return j.held.Secret, nil
}

func (j *jobSession) open(ctx context.Context) (_ *starling.Session, err error) {
	token := input.Word(j.env(envIDToken))
	if token == "" {
		if token, err = actionsToken(ctx, j.env); err != nil {
			return nil, err
		}
	}
	return j.api.OpenSession(ctx, starling.SessionProof{IDToken: token})
}

// actionsToken asks the runner of GitHub Actions for a new ID token.
func actionsToken(ctx context.Context, env func(string) string) (string, error) {
	at, err := url.Parse(env("ACTIONS_ID_TOKEN_REQUEST_URL"))
	if err != nil || at.Host == "" {
		return "", starling.Advise(errors.New(envAudience+" is set, but GitHub Actions provides no ID token"), "give the job the permission id-token: write")
	}
	q := at.Query()
	q.Set("audience", env(envAudience))
	at.RawQuery = q.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at.String(), nil)
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", "Bearer "+env("ACTIONS_ID_TOKEN_REQUEST_TOKEN"))
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", fmt.Errorf("request an ID token from GitHub Actions: %w: %w", starling.ErrUnavailable, err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return "", fmt.Errorf("request an ID token from GitHub Actions: it returned %s", res.Status)
	}
	var answer struct {
		Value string `json:"value"`
	}
	if err := json.NewDecoder(io.LimitReader(res.Body, maxIDTokenBytes)).Decode(&answer); err != nil {
		return "", fmt.Errorf("request an ID token from GitHub Actions: %w", err)
	}
	return answer.Value, nil
}
