package client_test

import (
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestConcurrentChunksKeepOneConnectionEach(t *testing.T) {
	for _, proto := range []int{1, 2} {
		const concurrent = 8
		arrived, proceed := make(chan string), make(chan struct{})
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, err := io.Copy(io.Discard, r.Body); err != nil || r.ProtoMajor != proto {
				t.Errorf("request over %s, want HTTP/%d: %v", r.Proto, proto, err)
			}
			arrived <- r.RemoteAddr
			<-proceed
			w.WriteHeader(http.StatusNoContent)
		}))
		server.EnableHTTP2 = proto == 2
		server.StartTLS()
		t.Cleanup(server.Close)
		ca := filepath.Join(t.TempDir(), "ca.pem")
		if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := client.New(client.Config{Addr: server.URL, CACert: ca})
		if err != nil {
			t.Fatal(err)
		}
		connections := map[string]bool{}
		for range 3 {
			var puts sync.WaitGroup
			for range concurrent {
				puts.Go(func() {
					if err := c.PutChunk(t.Context(), starling.DigestOf([]byte("x")), []byte("x")); err != nil {
						t.Error(err)
					}
				})
				connections[<-arrived] = true
			}
			for range concurrent {
				proceed <- struct{}{}
			}
			puts.Wait()
		}
		if len(connections) != concurrent {
			t.Errorf("HTTP/%d: %d connections, want %d", proto, len(connections), concurrent)
		}
	}
}
