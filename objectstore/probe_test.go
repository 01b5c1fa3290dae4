package objectstore_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/objectstore/storetest"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func probe(t *testing.T, c objectstore.Config) error {
	return objectstore.Probe{Config: c, Bucket: open(t, c)}.All(t.Context(), "c/r/")
}

func advises(t *testing.T, c objectstore.Config, want string) {
	t.Helper()
	err := probe(t, c)
	if a, ok := errors.AsType[*starling.Advised](err); !ok || !strings.Contains(a.Hint, want) {
		t.Errorf("%v: advice %#v, want %q", err, a, want)
	}
}

func TestProbeNamesTheFix(t *testing.T) {
	testenv.Slow(t)
	s := storetest.Start(t)
	must(t, probe(t, s.Config))
	c := s.Config
	for right, allow := range map[string]func(*http.Request) bool{
		"s3:ListBucket":   func(r *http.Request) bool { return r.URL.RawQuery == "" },
		"s3:PutObject":    func(r *http.Request) bool { return r.Method != http.MethodPut },
		"s3:GetObject":    func(r *http.Request) bool { return r.Method != http.MethodGet || r.URL.RawQuery != "" },
		"s3:DeleteObject": func(r *http.Request) bool { return r.Method != http.MethodDelete },
	} {
		c.Endpoint = s.Restrict(t, allow)
		advises(t, c, right)
	}
	if left, err := filepath.Glob(s.Dir + "/c/r/*"); err != nil || len(left) != 1 {
		t.Errorf("want only the object that could not be deleted: %v, %v", left, err)
	}
	if dirs, err := layout.Directories(t.Context(), open(t, s.Config), "c"); err != nil || len(dirs) > 0 {
		t.Errorf("a probe looks like a backup: %v, %v", dirs, err)
	}
	untrusted := httptest.NewTLSServer(http.NotFoundHandler())
	defer untrusted.Close()
	c.Endpoint = untrusted.URL
	advises(t, c, "object_store.ca")
	c.Endpoint, c.URL = s.Endpoint, "s3://absent"
	advises(t, c, "create the bucket")
	c.CredentialsFile = testenv.WriteFile(t, "keys", "aws_access_key_id="+storetest.AccessKey+"\naws_secret_access_key=wrong")
	advises(t, c, "access key is wrong")
}

func TestRequiredEncryption(t *testing.T) {
	testenv.Slow(t)
	s := storetest.Start(t)
	for _, want := range [][2]string{{"AES256", ""}, {"aws:kms", ""}, {"aws:kms", "alias/backup"}} {
		c := s.Config
		c.Endpoint = s.Restrict(t, func(r *http.Request) bool {
			const header = "X-Amz-Server-Side-Encryption"
			if r.Method != http.MethodPut {
				return r.Header.Get(header) == ""
			}
			return want == [2]string{r.Header.Get(header), r.Header.Get(header + "-Aws-Kms-Key-Id")}
		})
		advises(t, c, "object_store.encryption")
		c.Encryption, c.KMSKeyID = want[0], want[1]
		must(t, probe(t, c))
	}
}

func TestVirtualHost(t *testing.T) {
	testenv.Slow(t)
	s := storetest.Start(t)
	front := s.Restrict(t, func(r *http.Request) bool { return r.Host == "bucket."+storetest.Domain })
	c := s.Config
	c.Endpoint, c.VirtualHost = "http://"+storetest.Domain, true
	b, err := c.Open(&http.Transport{DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, strings.TrimPrefix(front, "http://"))
	}})
	must(t, err)
	conformance(t, b, s.Dir)
}
