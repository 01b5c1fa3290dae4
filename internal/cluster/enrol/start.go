package enrol

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

const (
	// startTimeout is how long a machine with an expired certificate asks for a new one before it starts its apps.
	startTimeout = 3 * time.Second
	clockPoll    = 2 * time.Second
	// attemptTimeout ends a request for a certificate, so that a clock which was set meanwhile is noticed.
	attemptTimeout = 15 * time.Second
)

// Start returns once the machine has a certificate with which it can run its apps. An enrolled machine's certificate
// need not be valid now, because neither a wrong clock nor unreachable servers may keep apps down. The caller must
// call AwaitValid next. Start returns the same errors as Credentials.
func (c *Config) Start(ctx context.Context) error {
	have := c.own()
	if have == nil || have.Valid(c.now()) == nil {
		_, err := c.Credentials(ctx)
		return err
	}
	if c.now().Before(have.Leaf.NotBefore) {
		c.Logger.Warn("the clock is behind; starting the apps, and waiting for it to be set", "certificate_valid_from", have.Leaf.NotBefore)
		return nil
	}
	attempt, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	_, err := c.Credentials(attempt)
	if err == nil || verdict(err) && !errors.Is(err, starling.ErrClock) || ctx.Err() != nil {
		return err
	}
	c.Logger.Warn("the certificate has expired; starting the apps, and waiting for a server", "error", err)
	return nil
}

// AwaitValid waits for valid credentials after Start has succeeded. While the certificate is invalid it requests a
// new one, since the issuer's clock may have been the wrong one. It retries failed requests, except for a refusal
// that a wrong clock cannot explain.
func (c *Config) AwaitValid(ctx context.Context) (*pki.Credentials, error) {
	for logged := false; ; logged = true {
		have := c.own()
		if have == nil || have.Valid(c.now()) == nil {
			return c.Credentials(ctx)
		}
		kept, err := Read(c.Dir)
		if err != nil {
			return nil, err
		}
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		if c.now().Before(have.Leaf.NotBefore) {
			_, err = c.enrolAgain(attempt, kept)
		} else if _, err = c.Credentials(attempt); verdict(err) && !errors.Is(err, starling.ErrClock) && have.Valid(c.now()) != nil {
			cancel()
			return nil, err
		}
		if cancel(); err == nil {
			continue
		}
		if !logged {
			c.Logger.Warn("waiting for a correct clock or a new certificate", "valid_from", have.Leaf.NotBefore, "valid_until", have.Leaf.NotAfter, "error", err)
		}
		if err := retry.Sleep(ctx, clockPoll+rand.N(clockPoll)); err != nil {
			return nil, err
		}
	}
}

// own returns the saved credentials if they are this machine's, or nil. In that case Credentials reports any error.
func (c *Config) own() *pki.Credentials {
	kept, err := Read(c.Dir)
	if err != nil {
		return nil
	}
	have, err := kept.Credentials(c.Dir)
	if err != nil || have == nil || have.Identity.Name != c.Machine.Name || have.Identity.Region != c.Region {
		return nil
	}
	return have
}
