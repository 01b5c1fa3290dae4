package outbound

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

func TestClientCertificateIsReadForEachConnection(t *testing.T) {
	ca, err := pki.NewCA("corp", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.WriteString(w, r.TLS.PeerCertificates[0].Subject.CommonName); err != nil {
			t.Error(err)
		}
	}))
	srv.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	srv.StartTLS()
	defer srv.Close()
	roots, dir := x509.NewCertPool(), t.TempDir()
	roots.AddCert(srv.Certificate())
	files := ClientCert{filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")}
	client := &http.Client{Transport: files.Transport(roots)}
	for _, name := range []string{"first", "renewed"} {
		cert, key, err := ca.Issue(pki.Request{Name: name, Region: "r1", Roles: []starling.Role{starling.RoleServer}}, time.Now())
		if err := errors.Join(err, os.WriteFile(files.CertFile, cert, 0o600), os.WriteFile(files.KeyFile, key, 0o600)); err != nil {
			t.Fatal(err)
		}
		res, err := client.Get(srv.URL)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(res.Body)
		if err := errors.Join(err, res.Body.Close()); err != nil || string(got) != name {
			t.Errorf("the server saw %q, want %q: %v", got, name, err)
		}
	}
}
