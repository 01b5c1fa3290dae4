package storetest

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/signer"
)

// Domain is the host name below which Restrict accepts virtual-host addresses. It does not resolve.
const Domain = "store.invalid"

// Restrict returns the endpoint of a proxy that denies requests unless allow accepts them, as a bucket policy does.
func (s *Server) Restrict(t testing.TB, allow func(*http.Request) bool) string {
	host := strings.TrimPrefix(s.Endpoint, "http://")
	upstream := &httputil.ReverseProxy{Transport: &http.Transport{}, Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "http", host
		if bucket, ok := strings.CutSuffix(r.In.Host, "."+Domain); ok {
			r.Out.Host, r.Out.URL.Path = host, "/"+bucket+r.In.URL.Path
			r.Out = signer.SignV4(*r.Out, AccessKey, SecretKey, "", s.Region)
		}
	}}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !allow(r) {
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
			return
		}
		upstream.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	return front.URL
}
