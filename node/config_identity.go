package node

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/signin"
)

const (
	identityCommandTimeout = 30 * time.Second
	maxIdentityTokenBytes  = 32 << 10
)

// IdentityBlock configures how a machine gets the identity token with which it enrols.
type IdentityBlock struct {
	CA           string   `hcl:"ca"`
	TokenFile    string   `hcl:"token_file,optional"`
	TokenCommand []string `hcl:"token_command,optional"`
}

// MachineIssuerBlock configures an issuer whose identity tokens a server accepts, and what they grant.
type MachineIssuerBlock struct {
	Name        string            `hcl:"name,label"`
	Issuer      string            `hcl:"issuer"`
	Audience    string            `hcl:"audience"`
	Claims      map[string]string `hcl:"claims"`
	NameClaim   string            `hcl:"name_claim,optional"`
	Zone        string            `hcl:"zone,optional"`
	Tags        map[string]string `hcl:"tags,optional"`
	RemoveAfter string            `hcl:"remove_after,optional"`
}

func readMachineIssuers(blocks []MachineIssuerBlock) (issuers []signin.MachineIssuer, err error) {
	for _, b := range blocks {
		field := signInBlock + ".machine." + b.Name
		m := signin.MachineIssuer{Name: b.Name, Issuer: b.Issuer, Audience: b.Audience, Claims: b.Claims, NameClaim: b.NameClaim, Zone: b.Zone, Tags: b.Tags}
		if m.RemoveAfter, err = time.ParseDuration(cmp.Or(b.RemoveAfter, "0")); err != nil {
			return nil, starling.Invalidf(field+".remove_after", "%q is not a duration such as 10m", b.RemoveAfter)
		}
		if err := raftfsm.CheckMachineTags(b.Tags); err != nil {
			return nil, starling.Invalidf(field+".tags", "%v", err)
		}
		if err := m.Check(field); err != nil {
			return nil, err
		}
		issuers = append(issuers, m)
	}
	return issuers, nil
}

func (c *Config) readIdentityBlock(s *settings) error {
	switch b := c.Identity; {
	case b == nil:
	case !s.enrols || c.JoinToken+c.JoinTokenFile != "":
		return starling.Invalidf("identity", "requires a process that is only a machine and has neither tls nor a join token")
	case (b.TokenFile == "") == (len(b.TokenCommand) == 0):
		return starling.Invalidf("identity", "needs either token_file or token_command")
	}
	s.identity = c.Identity
	return nil
}

// token reads a fresh token. Its errors never contain the token.
func (b *IdentityBlock) token(ctx context.Context) (string, error) {
	if b.TokenFile != "" {
		text, err := input.ReadFile(b.TokenFile)
		if err != nil {
			return "", fmt.Errorf("identity.token_file: %w", err)
		}
		return checkIdentityToken(input.Credential(string(text)))
	}
	ctx, cancel := context.WithTimeout(ctx, identityCommandTimeout)
	defer cancel()
	var out cappedText
	cmd := exec.CommandContext(ctx, b.TokenCommand[0], b.TokenCommand[1:]...)
	cmd.Stdout, cmd.WaitDelay = &out, time.Second
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("identity.token_command %s: %w", b.TokenCommand[0], err)
	}
	return checkIdentityToken(string(out))
}

func checkIdentityToken(text string) (string, error) {
	if text = strings.TrimSpace(text); strings.Count(text, ".") != 2 || strings.ContainsAny(text, " \n{") || len(text) > maxIdentityTokenBytes {
		return "", fmt.Errorf("identity: got %d bytes that are not a JSON Web Token", len(text))
	}
	return text, nil
}

// cappedText is a buffer that rejects writes beyond maxIdentityTokenBytes.
type cappedText []byte

// Write implements io.Writer.
func (c *cappedText) Write(b []byte) (int, error) {
	if len(*c)+len(b) > maxIdentityTokenBytes {
		return 0, fmt.Errorf("it printed more than %d bytes", maxIdentityTokenBytes)
	}
	*c = append(*c, b...)
	return len(b), nil
}
