package oci

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/host/outbound"
)

// retryLimits bound the requests for one file. The span starts again whenever new bytes of a blob arrive.
type retryLimits struct {
	span, maxPause time.Duration // see retry.Outage
	stall          time.Duration // without a byte from the registry
}

var defaultLimits = retryLimits{span: retry.OutageSpan, stall: time.Minute}

const maxErrorBytes = 8 << 10

var manifestTypes = []string{
	v1.MediaTypeImageManifest, v1.MediaTypeImageIndex,
	"application/vnd.docker.distribution.manifest.v2+json", "application/vnd.docker.distribution.manifest.list.v2+json",
}

var errInterrupted = errors.New("the download was interrupted")

// repository reads from a registry. It uses ORAS only to authenticate: remote.Repository requires Content-Length,
// and cannot resume unless the server advertises ranges.
type repository struct {
	client *auth.Client
	ref    registry.Reference
	limits retryLimits
	logf   func(format string, args ...any)

	secrets    *outbound.Secrets
	allowsHTTP bool
	usesHTTP   atomic.Bool // set once the registry turns out to lack TLS
}

// request is the series of attempts to read one file.
type request struct {
	*repository
	ctx        context.Context
	path, what string
	method     string // empty: GET

	outage     retry.Outage
	retryAfter time.Duration
}

func (r *repository) newRequest(ctx context.Context, path, what string) request {
	logf := func(format string, args ...any) { r.logf("%s: %s", what, fmt.Sprintf(format, args...)) }
	outage := retry.Outage{Span: r.limits.span, MaxPause: r.limits.maxPause, Logf: logf}
	return request{repository: r, ctx: ctx, path: path, what: what, outage: outage}
}

// get always starts at the registry, which renews expired tokens and signed redirects.
func (r *request) get(offset int64) (*http.Response, error) {
	if !r.usesHTTP.Load() {
		if resp, err := r.getWith("https", offset); !r.allowsHTTP || !lacksTLS(err) {
			return resp, err
		}
		r.usesHTTP.Store(true)
	}
	return r.getWith("http", offset)
}

func (r *request) getWith(scheme string, offset int64) (*http.Response, error) {
	ctx := auth.AppendRepositoryScope(r.ctx, r.ref, auth.ActionPull)
	req, err := http.NewRequestWithContext(ctx, r.method, scheme+"://"+r.ref.Host()+"/v2/"+r.ref.Repository+"/"+r.path, nil)
	if err != nil {
		return nil, permanentError{err}
	}
	if strings.HasPrefix(r.path, "manifests/") {
		req.Header.Set("Accept", strings.Join(manifestTypes, ", "))
	}
	if offset > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	resp, err := r.client.Do(req)
	if err != nil || resp.StatusCode == http.StatusOK || offset > 0 && resp.StatusCode == http.StatusPartialContent {
		return resp, err
	}
	defer func() { _ = resp.Body.Close() }() // only read
	if seconds, err := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 31); err == nil {
		r.retryAfter = time.Duration(seconds) * time.Second
	}
	var body struct {
		Errors errcode.Errors `json:"errors"`
	}
	_ = json.NewDecoder(io.LimitReader(resp.Body, maxErrorBytes)).Decode(&body) // the details are optional
	return nil, &errcode.ErrorResponse{Method: req.Method, URL: req.URL, StatusCode: resp.StatusCode, Errors: body.Errors}
}

// pause waits before the next attempt, or returns the error for the user if there is to be none.
func (r *request) pause(cause error) error {
	err := r.secrets.MaskError(r.explain(r.ref.String()+" has no "+r.what, cause))
	if r.ctx.Err() != nil || !transient(cause) {
		return err
	}
	if op, ok := errors.AsType[*net.OpError](cause); ok && op.Timeout() && op.Op == "read" {
		err = fmt.Errorf("the registry sent nothing for %s", r.limits.stall)
	}
	retryAfter := r.retryAfter
	r.retryAfter = 0
	return r.outage.Wait(r.ctx, err, retryAfter)
}

// statusOf returns the HTTP status that caused err, or 0.
func statusOf(err error) int {
	if response, ok := errors.AsType[*errcode.ErrorResponse](err); ok {
		return response.StatusCode
	}
	return 0
}

// manifest makes one attempt to read a whole manifest or index. It is never resumed, because a tag can move.
func (r *request) manifest() ([]byte, error) {
	resp, err := r.get(0) //nolint:bodyclose // readBounded closes it
	if err != nil {
		return nil, err
	}
	text, err := readBounded(resp.Body, "the manifest")
	switch stated := digest.Digest(resp.Header.Get("Docker-Content-Digest")); {
	case err != nil:
		return nil, err
	case resp.ContentLength < 0 && !json.Valid(text):
		return nil, fmt.Errorf("%w, or the manifest is not JSON", errInterrupted)
	case checkDigest(stated) == nil && stated != digest.FromBytes(text):
		return nil, mismatch(stated, digest.FromBytes(text))
	case !json.Valid(text): // a maintenance page, for example
		return nil, errors.New("the manifest is not JSON")
	}
	return text, nil
}

func (r *repository) fetch(ctx context.Context, d v1.Descriptor) (io.ReadCloser, error) {
	kind := "blobs/"
	if slices.Contains(manifestTypes, d.MediaType) {
		kind = "manifests/"
	}
	return &download{request: r.newRequest(ctx, kind+d.Digest.String(), d.Digest.String()), size: d.Size}, nil
}

// download reads content of a known size over as many connections as it takes. The caller verifies the content.
type download struct {
	request
	size, offset int64
	body         io.ReadCloser
	noRanges     bool
	err          error // final
}

func (d *download) Read(p []byte) (n int, _ error) {
	for n == 0 && d.err == nil && len(p) > 0 {
		if d.offset >= d.size {
			return 0, io.EOF
		}
		var err error
		if n, err = d.readOnce(p[:min(int64(len(p)), d.size-d.offset)]); n > 0 {
			d.offset += int64(n)
			d.outage.Reset()
		}
		if err != nil && d.offset < d.size {
			d.err = errors.Join(d.Close(), d.pause(err))
		}
	}
	return n, d.err
}

func (d *download) readOnce(p []byte) (int, error) {
	if d.body == nil {
		if err := d.open(); err != nil {
			return 0, err
		}
	}
	n, err := d.body.Read(p)
	return n, d.interrupted(d.offset+int64(n), err)
}

// open positions body at offset.
func (d *download) open() error {
	from := d.offset
	if d.noRanges {
		from = 0
	}
	resp, err := d.get(from) //nolint:bodyclose // closed as d.body
	if status := statusOf(err); from > 0 && (status == http.StatusRequestedRangeNotSatisfiable || status == http.StatusNotImplemented) {
		return d.disableRanges()
	} else if err != nil {
		return err
	}
	d.body = resp.Body
	var start int64
	if resp.StatusCode == http.StatusPartialContent {
		if _, err := fmt.Sscanf(resp.Header.Get("Content-Range"), "bytes %d-", &start); err != nil || start < 0 || start > from {
			return d.disableRanges()
		}
	}
	skipped, err := io.CopyN(io.Discard, d.body, d.offset-start)
	return d.interrupted(start+skipped, err)
}

func (d *download) disableRanges() error {
	d.noRanges = true
	return fmt.Errorf("%w, and the registry did not send the requested range", errInterrupted)
}

func (d *download) interrupted(at int64, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, io.EOF) { // readers must not take it for the end of the content
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("%w at byte %d of %d: %w", errInterrupted, at, d.size, err)
}

func (d *download) Close() error {
	body := d.body
	if d.body = nil; body == nil {
		return nil
	}
	return body.Close()
}
