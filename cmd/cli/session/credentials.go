// Package session authenticates a client that has no token: with the session that starling login has saved, or with a
// CI job's ID token.
package session

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	renewWithin     = 30 * time.Second
	renewAgainAfter = 15 * time.Second // retry interval while the provider is unavailable and the secret is still valid
)

// credential is a session as the client stores it. Times use the client's clock.
type credential struct {
	Origins   []string  `json:"origins"` // the only servers that get to see it
	Person    string    `json:"person"`
	Secret    string    `json:"secret"`
	Renewal   string    `json:"renewal,omitempty"`
	RenewAt   time.Time `json:"renew_at"`
	ExpiresAt time.Time `json:"expires_at"`
}

func (c *credential) take(s *starling.Session) {
	now, life := time.Now().Round(0), s.ExpiresIn.D() // drop the monotonic reading, which stops while a laptop sleeps
	c.Person, c.Secret, c.Renewal, c.RenewAt, c.ExpiresAt = s.Person.Name, s.Secret, s.Renewal, now.Add(life*2/3), now.Add(life)
}

// renew renews the secret when that is due. While the secret is still valid, it ignores all errors except ErrForbidden.
func (c *credential) renew(ctx context.Context, open func(context.Context) (*starling.Session, error)) error {
	if now := time.Now(); now.Before(c.RenewAt) && now.Before(c.ExpiresAt) {
		return nil
	}
	// Not to be interrupted: the provider may have replaced the refresh token already.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), renewWithin)
	defer cancel()
	switch s, err := open(ctx); {
	case err == nil:
		c.take(s)
	case errors.Is(err, starling.ErrForbidden) || !time.Now().Before(c.ExpiresAt):
		return err
	default:
		c.RenewAt = time.Now().Add(renewAgainAfter)
	}
	return nil
}

// credentials is the content of the credentials file.
type credentials struct {
	Sessions []credential `json:"sessions"`
}

// of returns the session that was begun for all of a client's servers, or nil.
func (f *credentials) of(api *client.Client) *credential {
	for i, c := range f.Sessions {
		if !slices.ContainsFunc(api.Origins(), func(o string) bool { return !slices.Contains(c.Origins, o) }) {
			return &f.Sessions[i]
		}
	}
	return nil
}

func (f *credentials) forget(c *credential) {
	secret := c.Secret
	f.Sessions = slices.DeleteFunc(f.Sessions, func(o credential) bool { return o.Secret == secret })
}

// File returns the name of the file in which sessions are saved.
func File(env func(string) string) (string, error) {
	if name := env("STARLING_CREDENTIALS"); name != "" {
		return name, nil
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("%w: set STARLING_CREDENTIALS to a file for storing sessions", err)
	}
	return filepath.Join(dir, "starling", "credentials.json"), nil
}

func readCredentials(name string) (*credentials, error) {
	f := &credentials{}
	switch info, err := os.Stat(name); {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.ENOTDIR): // HOME may be another user's, or /dev/null
		return f, nil
	case err != nil:
		return nil, err
	case info.Mode().Perm()&0o077 != 0 && runtime.GOOS != "windows": // Windows has no such bits; the profile directory restricts access there
		return nil, starling.Advise(fmt.Errorf("%s is accessible to other users", name), "chmod 600 it; if anyone may have read it, also run starling logout")
	}
	b, err := input.ReadFile(name)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(b, f); err != nil {
		return nil, starling.Advise(fmt.Errorf("%s: %w", name, err), "delete it and run starling login")
	}
	return f, nil
}

// changeCredentials lets one process at a time change the file: a provider may take each refresh token only once.
func changeCredentials(name string, change func(*credentials) error) (err error) {
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	lock, err := fsutil.Lock(name+".lock", 2*renewWithin)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer func() { err = errors.Join(err, fsutil.Unlock(lock)) }()
	f, err := readCredentials(name)
	if err != nil {
		return err
	}
	if err := change(f); err != nil {
		return err
	}
	b, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	return fileio.Replace(name, 0o600, fileio.CopyFrom(bytes.NewReader(b)))
}

// Save stores a new session in file, in place of the earlier ones for the client's servers.
func Save(file string, api *client.Client, s *starling.Session) error {
	return changeCredentials(file, func(f *credentials) error {
		for old := f.of(api); old != nil; old = f.of(api) {
			f.forget(old)
		}
		f.Sessions = slices.Insert(f.Sessions, 0, credential{Origins: api.Origins()})
		f.Sessions[0].take(s)
		return nil
	})
}

// Revoke ends the saved session for the client's servers, and removes it from file. person is empty if there was none.
func Revoke(ctx context.Context, file string, api *client.Client) (person string, err error) {
	err = changeCredentials(file, func(f *credentials) error {
		c := f.of(api)
		if c == nil {
			return nil
		}
		if err := api.WithTokens(nil).SignOut(ctx, cmp.Or(c.Renewal, c.Secret)); err != nil && !errors.Is(err, starling.ErrForbidden) {
			return starling.Advise(fmt.Errorf("failed to revoke the session: %w", err), "try again; to remove it locally without revoking it, delete %s", file)
		}
		person = c.Person
		f.forget(c)
		return nil
	})
	return person, err
}

// savedSession is a token source for the session, if any, that starling login saved for a client's servers.
type savedSession struct {
	api  *client.Client
	file string
	mu   sync.Mutex
}

// Token implements client.TokenSource.
func (s *savedSession) Token(ctx context.Context) (secret string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, err := readCredentials(s.file)
	if err != nil {
		return "", err
	}
	switch c, now := f.of(s.api), time.Now(); {
	case c == nil:
		return "", nil
	case c.Renewal == "" || now.Before(c.RenewAt) && now.Before(c.ExpiresAt):
		return c.Secret, nil
	}
	err = changeCredentials(s.file, func(f *credentials) error {
		c := f.of(s.api)
		if c == nil { // signed out meanwhile
			return nil
		}
		if err := c.renew(ctx, func(ctx context.Context) (*starling.Session, error) {
			return s.api.OpenSession(ctx, starling.SessionProof{Renewal: c.Renewal})
		}); err != nil && !errors.Is(err, starling.ErrConflict) { // a server with sign-in disabled may need no token
			return fmt.Errorf("renew the session of %s: %w", c.Person, err)
		}
		secret = c.Secret
		return nil
	})
	return secret, err
}

// Attach returns a client that authenticates as the current CI job, or else with the saved session. It is used
// when STARLING_TOKEN is not set.
func Attach(api *client.Client, env func(string) string) *client.Client {
	if env(envIDToken) != "" || env(envAudience) != "" {
		return api.WithTokens(&jobSession{api: api, env: env})
	}
	if file, err := File(env); err == nil { // without a home directory there is no saved session
		return api.WithTokens(&savedSession{api: api, file: file})
	}
	return api
}
