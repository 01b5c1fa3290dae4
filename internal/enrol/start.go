package enrol

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/pki"
)

const (
	// startTimeout is how long a machine with an expired certificate asks for a new one before it starts its apps.
	startTimeout = 3 * time.Second
	clockPoll    = time.Second
)

// Start returns when the machine has a certificate with which it can run its apps. That of an enrolled machine need not
// be valid now, because neither a wrong clock nor the absence of servers may keep apps down: AwaitValid must follow.
// Errors are those of Credentials.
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
	if err == nil || verdict(err) || ctx.Err() != nil {
		return err
	}
	c.Logger.Warn("the certificate has expired; starting the apps, and waiting for a server", "error", err)
	return nil
}

// AwaitValid is Credentials, but it waits for a clock that is behind.
func (c *Config) AwaitValid(ctx context.Context) (*pki.Credentials, error) {
	for have := c.own(); have != nil && c.now().Before(have.Leaf.NotBefore); {
		if err := retry.Sleep(ctx, clockPoll); err != nil {
			return nil, err
		}
	}
	return c.Credentials(ctx)
}

// own returns the saved credentials if they are this machine's, or nil. Credentials reports what is wrong with others.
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
