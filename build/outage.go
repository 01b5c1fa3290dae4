package build

// The services that builds and hooks use, and what happens while one is down:
//
//	git hosts: refs, commits, submodules, LFS   retry.Outage in retryTransient; not needed for what a mirror has
//	registries, their tokens and storage        retry.Outage in artifact/oci; not needed for the app's last image, by digest
//	DNS                                         counts as an outage of the host, unless the name does not exist
//	caches: uploads, a hook's artifact          retry.Outage in uploader.call; artifact.Fetch, for the same span
//	caches: build cache, patch bases, logs      optional
//	the leader                                  the build continues, and deliver retries until the deadline

import (
	"context"
	"errors"
	"net"
	"regexp"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/lazyregexp"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const lookupTimeout = 5 * time.Second

// errHostDown matches a gitError that another attempt may not have.
var errHostDown = errors.New("the git host is unavailable")

// Git has one exit status for all failures, so these match the messages of git, curl, ssh and git-lfs.
var (
	// permanentRE takes precedence, because a host also closes the connection after a refusal.
	permanentRE = lazyregexp.New(`(?i)permission denied|access denied|authentication fail|verification failed|certificate problem|` +
		`x509:|not our ref|repository not found|does not appear to be|no such host|no space left|quota exceeded|repository corruption|` +
		`read-only file system|input/output error|file too large|(returned error:|HTTP) 40[0-7]`)
	transientRE = lazyregexp.New(`(?im)(returned error:|HTTP|HTTP code|failed, response) (408|429|5\d\d)\b|server error|rate limit|` +
		`connection (was )?(reset|refused|closed)|closed by remote|broken pipe|(failed to|couldn't|could not) connect|` +
		`timed out|(i/o|handshake|connection) timeout|not responding|too slow|no route to host|network is unreachable|` +
		`(early|unexpected|:) EOF|unexpected disconnect|hung up|empty reply|transfer closed|(recv|send) failure|bytes missing|` +
		`are still expected|expected flush after|non-properly terminated|in the (pull|push) function|GnuTLS recv error|` +
		`error decoding the received TLS|SSL_ERROR_SYSCALL|HTTP/2 stream|HTTP2 framing|closed idle connection|` +
		`temporary failure in name|server misbehaving|` +
		`\Afatal: Could not read from remote`) // with no explanation before it
	// unresolvedRE is curl's message both for an unknown name and for a failure of DNS.
	unresolvedRE = regexp.MustCompile(`Could not resolve (?:host|proxy): ([\w.-]+)`)
)

// isOutage reports whether the messages of a failed remote operation describe a transient error.
func (g *git) isOutage(ctx context.Context, stderr string) bool {
	if host := unresolvedRE.FindStringSubmatch(stderr); host != nil {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		_, err := g.lookupHost(ctx, host[1])
		dns, failed := errors.AsType[*net.DNSError](err)
		return !failed || !dns.IsNotFound
	}
	return !permanentRE().MatchString(stderr) && transientRE().MatchString(stderr)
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
