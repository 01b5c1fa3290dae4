package worker

import (
	"context"
	"errors"
	"net"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const lookupTimeout = 5 * time.Second

// errHostDown matches a gitError that another attempt may not have.
var errHostDown = errors.New("the git host is unavailable")

// Git has one exit status for all failures, so these match the messages of git, curl, ssh, git-lfs and the hosts.
// They use phrases, because single words also occur in repository names and ssh banners.
var (
	// overloadedRE takes precedence, because git also prints the error page, which may contain anything.
	overloadedRE = lazyregexp.New(`(?i)returned error: (408|429|5\d\d)\b|rate limit`)
	permanentRE  = lazyregexp.New(`(?i)` + strings.Join([]string{
		// HTTP statuses; artifact/oci has the same list
		`(returned error: |HTTP |HTTP code |failed, response |\] .*\[)(30\d|40[0-7]|41[0-7]|422|426|431|451)\b|client error:`,
		// credentials and permissions
		`permission denied|permission to \S+ denied|access denied|denied by|authentication (fail|required)|authorization error|` +
			`could not read (username|password)|credentials for \S+ not found|bad credentials|told us to quit|` +
			`not allowed to download|is not authorized to|insufficient permissions|access over \w+ is not allowed|key has expired|` +
			`account (has been|is) (blocked|suspended|disabled)|SAML SSO|IP allow list|data quota|LFS budget`,
		// the host's name, identity and protocols
		`no such host|name or service not known|name does not resolve|no address associated|verification failed|x509:|` +
			`certificate (problem|subject name|required)|wrong version number|unexpected TLS packet|unable to negotiate`,
		// repositories
		`(repository|project)( '.*'| or object)? not found|could not be found|cannot find repository|no such repository|` +
			`(repository|object) .*does not exist|does not appear to be|not exported|service not enabled|(invalid|not a valid) repo|` +
			`is this a git repository|url base from redirection|redirects followed`,
		// commits and refs
		`not our ref|find remote ref|unadvertised object|want \w+ not valid|invalid refspec|mismatched algorithms|` +
			`expected to get o|fsck error|is corrupt`,
	}, "|"))
	// localRE matches errors of the worker's disk, programs and settings.
	localRE = lazyregexp.New(`(?i)no space left|quota exceeded|read-only file system|input/output error|file too large|out of memory|` +
		`cannot lock ref|unable to (create|fork|find remote helper)|not a git repository|bad object|cannot (run|exec)|` +
		`\d: \S+: (command )?not found|bad (\w+ )?config|bad owner or permissions|transport '.*' not allowed|unsupported proxy|` +
		`error setting certificate|problem with the (local )?SSL|client certificate|URL rejected|illegal format`)
	remoteLineRE = lazyregexp.New(`(?m)^(remote|fatal: remote error):.*`)
	// unresolvedRE is curl's message both for an unknown name and for a failure of DNS.
	unresolvedRE = regexp.MustCompile(`Could not resolve (?:host|proxy): ([\w.-]+)`)
)

// isOutage reports whether to retry a failed remote operation: always, unless its messages show a permanent error.
func (g *git) isOutage(ctx context.Context, stderr string) bool {
	if host := unresolvedRE.FindStringSubmatch(stderr); host != nil {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		_, err := g.lookupHost(ctx, host[1])
		dns, failed := errors.AsType[*net.DNSError](err)
		return !failed || !dns.IsNotFound
	}
	if overloadedRE().MatchString(stderr) {
		return true
	}
	return !permanentRE().MatchString(stderr) && !localRE().MatchString(remoteLineRE().ReplaceAllString(stderr, ""))
}

// loggedArtifacts writes the caches' first error to a hook's log. artifact.Fetch retries it.
type loggedArtifacts struct {
	from Artifacts
	out  *buildLog
	once sync.Once
}

func (a *loggedArtifacts) Chunk(ctx context.Context, d starling.Digest, buf []byte) ([]byte, error) {
	data, err := a.from.Chunk(ctx, d, buf)
	return data, a.log(ctx, err)
}

func (a *loggedArtifacts) Manifest(ctx context.Context, d starling.Digest) ([]byte, error) {
	envelope, err := a.from.Manifest(ctx, d)
	return envelope, a.log(ctx, err)
}

func (a *loggedArtifacts) log(ctx context.Context, err error) error {
	if err != nil && ctx.Err() == nil {
		a.once.Do(func() { a.out.printf("%v; retrying", err) })
	}
	return err
}
