package oci

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/opencontainers/go-digest"
	"oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"github.com/starlingdeploy/starling/internal/host/outbound"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const dialTimeout = 30 * time.Second

// Access is how registries are reached.
type Access struct {
	// Credentials are USER:PASSWORD. Empty: those of Docker's configuration and its credential helpers, if any.
	Credentials string
	// Insecure lists the registries that may use plain HTTP, in addition to those on loopback.
	Insecure []string
	// Logf reports progress and retries. Optional.
	Logf func(format string, args ...any)
	// Documents is a directory that keeps manifests and configurations. With it and Source.Cache, importing a digest again
	// needs no registry, and thus no authorization: do not share it between apps. Optional.
	Documents string
	// KeepTags also records in Documents what a tag named, and uses that while the registry is unavailable.
	KeepTags bool

	limits retryLimits // zero: defaultLimits
}

// OpenRegistry resolves a reference. The source stays the same if the tag moves afterwards.
func OpenRegistry(ctx context.Context, ref starling.ImageRef, access Access) (*Source, error) {
	credential, err := access.credential(ref)
	if err != nil {
		return nil, err
	}
	transport := outbound.ClientCert{}.Transport(nil)
	limits := cmp.Or(access.limits, defaultLimits)
	transport.DialContext = limits.dial
	transport.OnProxyConnectResponse = checkTunnel
	secrets := new(outbound.Secrets)
	s := &Source{log: access.Logf, close: func() error { transport.CloseIdleConnections(); return nil }}
	repo := &repository{
		ref: registry.Reference{Registry: ref.Registry, Repository: ref.Repository}, limits: limits, logf: s.logf,
		allowsHTTP: access.allowsHTTP(ref.Registry), secrets: secrets,
		client: &auth.Client{
			Client: &http.Client{Transport: secrets.Record(transport)},
			Header: http.Header{"User-Agent": {"starling"}}, Cache: auth.NewCache(), Credential: credential,
		},
	}
	s.fetch, s.documents = repo.fetch, documentCache{dir: access.Documents, repository: ref.Name()}
	kind, version := "tag", cmp.Or(ref.Tag, "latest")
	if !ref.Digest.IsZero() {
		kind, version = "digest", ref.Digest.String()
		if s.root = s.documents.get(digest.Digest(version)); s.root != nil {
			return s, nil
		}
	}
	root := repo.newRequest(ctx, "manifests/"+version, kind+" "+version)
	keepTag := access.KeepTags && ref.Digest.IsZero()
	if keepTag {
		if s.root = s.documents.keptTag(root, version); s.root != nil {
			return s, nil
		}
	}
	for {
		if s.root, err = root.manifest(); err == nil {
			break
		}
		if err := root.pause(err); err != nil {
			return nil, err
		}
	}
	if !ref.Digest.IsZero() && s.Digest() != ref.Digest {
		return nil, fmt.Errorf("the manifest of %s: %w: expected %s, got %s", ref.Name(), errMismatch, ref.Digest, s.Digest())
	}
	if err := s.documents.put(s.root); err != nil || !keepTag {
		return s, err
	}
	return s, s.documents.keepTag(version, s.root)
}

// checkTunnel distinguishes a proxy that refuses a connection from one that cannot reach the registry.
func checkTunnel(_ context.Context, _ *url.URL, _ *http.Request, res *http.Response) error {
	if res.StatusCode == http.StatusOK {
		return nil
	}
	err := fmt.Errorf("the proxy answered HTTP %d %s", res.StatusCode, http.StatusText(res.StatusCode))
	if permanentStatus(res.StatusCode) {
		return permanentError{err}
	}
	return err
}

func (a Access) credential(ref starling.ImageRef) (auth.CredentialFunc, error) {
	if a.Credentials == "" {
		store, err := credentials.NewStoreFromDocker(credentials.StoreOptions{})
		if err != nil { // no home directory, for example: public images need no credentials
			return func(context.Context, string) (auth.Credential, error) { return auth.EmptyCredential, nil }, nil //nolint:nilerr // see above
		}
		return func(ctx context.Context, host string) (auth.Credential, error) {
			found, err := credentials.Credential(store)(ctx, host)
			if err != nil {
				return found, permanentError{err}
			}
			return found, nil
		}, nil
	}
	user, password, ok := strings.Cut(strings.TrimRight(a.Credentials, "\r\n"), ":")
	if !ok {
		return nil, errors.New("the image secret must have the form USER:PASSWORD")
	}
	return auth.StaticCredential(ref.Registry, auth.Credential{Username: user, Password: password}), nil
}

func (a Access) allowsHTTP(registry string) bool {
	host := (&url.URL{Host: registry}).Hostname()
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback() || slices.Contains(a.Insecure, registry)
}

// explain words a registry's error for users. It leaves out URLs, which may be signed.
func (r *repository) explain(notFound string, err error) error {
	response, refused := errors.AsType[*errcode.ErrorResponse](err)
	switch {
	case errors.Is(err, errInterrupted):
		return err
	case refused && response.StatusCode == http.StatusNotFound:
		return errors.New("image not found: " + notFound)
	case errors.Is(err, auth.ErrBasicCredentialNotFound):
		return errors.New("the registry requires credentials: set image_secret in the app file, or run docker login as the worker's user")
	case lacksTLS(err):
		return errors.New("the registry does not use TLS: add it to worker.insecure_registries to allow that")
	case refused && (response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden):
		return fmt.Errorf("the registry denied access (HTTP %d): check the repository's name and the credentials", response.StatusCode)
	case refused && len(response.Errors) == 0:
		return fmt.Errorf("the registry answered HTTP %d", response.StatusCode)
	case refused:
		return fmt.Errorf("the registry answered HTTP %d: %.300q", response.StatusCode, r.secrets.Mask(response.Errors.Error()))
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	return fmt.Errorf("request to the registry failed: %w", err)
}

// metadataAddresses are those of cloud metadata services outside the link-local ranges.
var metadataAddresses = []netip.Addr{netip.MustParseAddr("fd00:ec2::254"), netip.MustParseAddr("100.100.100.200")}

var errForbiddenAddress = errors.New("a link-local or metadata address")

// checkAddress keeps redirects and token services away from the worker's metadata service.
func checkAddress(address string) error {
	at, err := netip.ParseAddrPort(address)
	if ip := at.Addr().Unmap().WithZone(""); err == nil && (ip.IsLinkLocalUnicast() || slices.Contains(metadataAddresses, ip)) {
		return fmt.Errorf("%s is %w", ip, errForbiddenAddress)
	}
	return err
}

func (l retryLimits) dial(ctx context.Context, network, address string) (net.Conn, error) {
	d := net.Dialer{Timeout: dialTimeout, Control: func(_, address string, _ syscall.RawConn) error { return checkAddress(address) }}
	c, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return stallGuard{c, l.stall}, nil
}

// stallGuard fails a read that gets nothing for the timeout.
type stallGuard struct {
	net.Conn
	timeout time.Duration
}

func (c stallGuard) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.timeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// lacksTLS reports whether a server has answered a TLS handshake with something else.
func lacksTLS(err error) bool {
	header, other := errors.AsType[tls.RecordHeaderError](err)
	return other && header.Conn != nil || errors.Is(err, http.ErrSchemeMismatch)
}
