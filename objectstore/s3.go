package objectstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"github.com/starlingdeploy/starling/internal/host/outbound"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// s3 uses only PutObject, GetObject, ListObjectsV2 and DeleteObject. Compatible services differ in multipart uploads,
// batch deletion, conditional writes, streaming signatures and checksum trailers.
type s3 struct {
	client         *minio.Core
	bucket, prefix string
	secrets        *outbound.Secrets
	encryption     encrypt.ServerSide // nil: the bucket's default
}

// refusal is an error reply of the service.
type refusal struct {
	status int
	code   string
	reason string // the service's masked message, if it is about rights or encryption; only a probe shows it
}

func (r *refusal) aboutKMS() bool { return strings.HasPrefix(strings.ToUpper(r.code), "KMS") }

func (r *refusal) Error() string {
	return fmt.Sprintf("the service answered %d %.60q", r.status, r.code)
}

func newS3(c Config, location, endpoint *url.URL, transport *http.Transport) (Bucket, error) {
	transport.DisableKeepAlives, transport.DisableCompression = false, true
	transport.MaxIdleConnsPerHost, transport.IdleConnTimeout = maxConnections, 15*time.Second
	transport.TLSHandshakeTimeout, transport.MaxResponseHeaderBytes = requestWithin, 64<<10
	encryption, err := c.serverSide()
	if err != nil {
		return nil, err
	}
	lookup := minio.BucketLookupAuto
	if c.VirtualHost {
		lookup = minio.BucketLookupDNS
	}
	secrets := new(outbound.Secrets)
	client, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds: c.credentials(), Secure: endpoint.Scheme == "https", Region: c.Region, BucketLookup: lookup,
		Transport: secrets.Record(boundedTransport{transport}), MaxRetries: maxAttempts,
	})
	if err != nil {
		return nil, starling.Invalidf("object_store.endpoint", "%v", err)
	}
	// The library rewrites Amazon's host names according to this option. Private endpoints of a VPC may serve only the plain ones.
	client.SetS3EnableDualstack(strings.Contains(endpoint.Host, "dualstack."))
	prefix := strings.TrimPrefix(strings.Trim(location.Path, "/")+"/", "/")
	return &s3{client: client, bucket: location.Host, prefix: prefix, secrets: secrets, encryption: encryption}, nil
}

func (s *s3) Put(ctx context.Context, key string, data []byte) error {
	sum := md5.Sum(data) // the one checksum that all services verify
	options := minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: s.encryption}
	_, err := s.client.PutObject(ctx, s.bucket, s.prefix+key, bytes.NewReader(data), int64(len(data)),
		base64.StdEncoding.EncodeToString(sum[:]), "", options)
	return s.explain("write", key, err)
}

func (s *s3) Get(ctx context.Context, key string, maxBytes int, buf []byte) ([]byte, error) {
	for attempt := 1; ; attempt++ { // the library retries only until it has the headers
		body, info, _, err := s.client.GetObject(ctx, s.bucket, s.prefix+key, minio.GetObjectOptions{})
		if err != nil {
			return nil, s.explain("read", key, err)
		}
		data, err := readObject(body, info.Size, maxBytes, buf)
		if err = errors.Join(err, body.Close()); err == nil {
			return data, nil
		}
		if attempt == maxAttempts || errors.Is(err, starling.ErrCorrupt) {
			return nil, s.explain("read", key, err)
		}
	}
}

func (s *s3) List(ctx context.Context, prefix string, depth Depth) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, listWithin)
	defer cancel()
	var keys []string
	options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: bool(depth), FetchOwner: new(false)}
	for failures := 0; ; { // the library does not retry a truncated page
		page, err := s.listFrom(ctx, options, maxListedKeys-len(keys))
		if err == nil {
			return append(keys, page...), nil
		}
		if depth == Recursive && len(page) > 0 {
			keys, options.StartAfter, failures = append(keys, page...), s.prefix+page[len(page)-1], 0
		}
		_, refused := errors.AsType[minio.ErrorResponse](err)
		_, unreachable := errors.AsType[*url.Error](err)
		if failures++; failures == maxAttempts || refused || unreachable || errors.Is(err, errTooManyKeys) {
			return nil, s.explain("list", prefix, err)
		}
	}
}

// listFrom returns the keys up to the first error.
func (s *s3) listFrom(ctx context.Context, options minio.ListObjectsOptions, maxKeys int) (keys []string, _ error) {
	for object := range s.client.ListObjectsIter(ctx, s.bucket, options) {
		switch {
		case object.Err != nil:
			return keys, object.Err
		case len(keys) == maxKeys:
			return nil, errTooManyKeys
		case strings.HasPrefix(object.Key, options.Prefix):
			keys = append(keys, object.Key[len(s.prefix):])
		}
	}
	return keys, ctx.Err() // the library ends a cancelled listing without an error
}

func (s *s3) Delete(ctx context.Context, key string) error {
	err := s.explain("delete", key, s.client.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{}))
	if errors.Is(err, starling.ErrNotFound) {
		return nil
	}
	return err
}

// explain keeps the service's message out of the error's text, because it may quote the request's credentials.
func (s *s3) explain(operation, key string, err error) error {
	switch reply, ok := errors.AsType[minio.ErrorResponse](err); {
	case err == nil:
		return nil
	case ok && reply.Code == minio.NoSuchKey:
		err = starling.ErrNotFound
	case ok:
		r := &refusal{status: reply.StatusCode, code: s.secrets.Mask(reply.Code)}
		if r.code == minio.AccessDenied || r.aboutKMS() {
			r.reason = s.secrets.Mask(reply.Message)
		}
		err = r
	default:
		err = s.secrets.MaskError(err)
	}
	return fmt.Errorf("%s %s: %w", operation, key, err)
}
