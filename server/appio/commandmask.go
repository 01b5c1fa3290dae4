package appio

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxAuditedCommandBytes bounds a command line in the audit trail.
const maxAuditedCommandBytes = 4 << 10

const credentialName = `[\w.-]*(?:password|passwd|secret|token|api[_-]?key)[\w.-]*`

var (
	credentialOption = regexp.MustCompile(`(?i)^--?` + credentialName + `$`)
	credentialPair   = regexp.MustCompile(`(?i)(` + credentialName + `=|--` + credentialName + ` +|\b(?:bearer|basic) +)(?:'[^']*'|"[^"]*"|\S+)`)
)

// MaskedCommand implements httpapi.AppIO. If the app's secrets cannot be opened, it withholds the arguments.
func (s *Service) MaskedCommand(ctx context.Context, app string, command []string) string {
	v := s.replica.View()
	sets, latest := deployedSecrets(v, app), map[string]uint64{}
	for _, secret := range v.Secrets(app) {
		if len(secret.Sealed) > 0 {
			latest[secret.Name] = max(latest[secret.Name], secret.Version)
		}
	}
	if len(latest) > 0 {
		sets = append(sets, latest)
	}
	secrets, err := s.maskOf(ctx, app, sets)
	if err != nil {
		return maskCommand(secrets, command[:1]) + fmt.Sprintf(" [%d arguments withheld: cannot unseal the app's secrets to mask them]", len(command)-1)
	}
	return maskCommand(secrets, command)
}

// maskCommand joins a command's arguments without stored secrets, tokens, and values whose name suggests a credential.
func maskCommand(secrets *strings.Replacer, command []string) string {
	words := make([]string, len(command))
	for i, arg := range command {
		arg = credentialPair.ReplaceAllString(starling.MaskTokens(secrets.Replace(arg)), "${1}"+starling.Mask)
		if i > 0 && credentialOption.MatchString(command[i-1]) {
			arg = starling.Mask
		}
		if quoted := strconv.Quote(arg); arg == "" || strings.Contains(arg, " ") || len(quoted) > len(arg)+2 {
			arg = quoted
		}
		words[i] = arg
	}
	line := strings.Join(words, " ")
	if len(line) > maxAuditedCommandBytes {
		return strings.ToValidUTF8(line[:maxAuditedCommandBytes], "") + fmt.Sprintf(" [%d more bytes]", len(line)-maxAuditedCommandBytes)
	}
	return line
}
