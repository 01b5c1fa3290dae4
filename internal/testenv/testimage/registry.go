package testimage

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
)

// Credentials are those that a Registry accepts.
const Credentials = "robot:registry-password"

// Registry is a mock registry on loopback. Like the large public ones it issues tokens, redirects blobs to
// another host, and answers the first request for a manifest with 429.
type Registry struct {
	Host string

	mu        sync.Mutex
	blobs     Blobs
	tags      map[string]v1.Descriptor
	downloads map[digest.Digest]int
	throttled bool
	storage   string
	token     int // the only valid one
	fault     Fault
}

// NewRegistry starts a registry for the length of a test.
func NewRegistry(t testing.TB) *Registry {
	r := &Registry{blobs: Blobs{}, tags: map[string]v1.Descriptor{}, downloads: map[digest.Digest]int{}}
	api, storage := httptest.NewServer(r.faulty(r.serve)), httptest.NewServer(r.faulty(r.serveBlob))
	t.Cleanup(api.Close)
	t.Cleanup(storage.Close)
	r.Host, r.storage = strings.TrimPrefix(api.URL, "http://"), strings.Replace(storage.URL, "127.0.0.1", "localhost", 1)
	return r
}

// Push stores images under a tag of every repository, and returns the digest.
func (r *Registry) Push(tag string, images ...Image) digest.Digest {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tags[tag] = r.blobs.Add(images...)
	r.tags[r.tags[tag].Digest.String()] = r.tags[tag]
	return r.tags[tag].Digest
}

// Replace changes what is served for a blob.
func (r *Registry) Replace(blob, with []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.blobs[digest.FromBytes(blob)] = with
}

// Fault answers a request to the registry or its storage. normal is the handler that it replaces.
type Fault func(w http.ResponseWriter, req *http.Request, normal http.HandlerFunc)

// Inject passes all further requests to f.
func (r *Registry) Inject(f Fault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fault = f
}

// Expire invalidates the tokens and redirects issued so far.
func (r *Registry) Expire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.token++
}

func (r *Registry) faulty(normal http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		r.mu.Lock()
		fault := r.fault
		r.mu.Unlock()
		if fault == nil {
			normal(w, req)
		} else {
			fault(w, req, normal)
		}
	}
}

// Downloads returns how often a blob was fetched.
func (r *Registry) Downloads(blob []byte) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.downloads[digest.FromBytes(blob)]
}

func (r *Registry) serve(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	name := req.URL.Path[strings.LastIndexByte(req.URL.Path, '/')+1:]
	user, password, _ := req.BasicAuth()
	d, tagged := r.tags[name]
	switch {
	case req.URL.Path == "/token" && user+":"+password == Credentials:
		_, _ = fmt.Fprintf(w, `{"token": "issued%d"}`, r.token)
	case req.Header.Get("Authorization") != "Bearer issued"+strconv.Itoa(r.token):
		w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+req.Host+`/token",service="mock"`)
		w.WriteHeader(http.StatusUnauthorized)
	case strings.Contains(req.URL.Path, "/blobs/"):
		http.Redirect(w, req, r.storage+"/"+name+"?signature="+strconv.Itoa(r.token), http.StatusTemporaryRedirect)
	case !r.throttled:
		r.throttled = true
		w.WriteHeader(http.StatusTooManyRequests)
	case !tagged && r.blobs[digest.Digest(name)] == nil:
		w.WriteHeader(http.StatusNotFound)
	default:
		if !tagged {
			d = v1.Descriptor{MediaType: v1.MediaTypeImageManifest, Digest: digest.Digest(name)}
		}
		w.Header().Set("Content-Type", d.MediaType)
		w.Header().Set("Docker-Content-Digest", d.Digest.String())
		send(w, r.blobs[d.Digest])
	}
}

func (r *Registry) serveBlob(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	d := digest.Digest(req.URL.Path[1:])
	content := r.blobs[d]
	r.downloads[d]++
	expired := req.URL.Query().Get("signature") != strconv.Itoa(r.token)
	r.mu.Unlock()
	if req.Header.Get("Authorization") != "" || expired { // as S3 does
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	http.ServeContent(w, req, "", time.Time{}, bytes.NewReader(content))
}

func send(w http.ResponseWriter, content []byte) {
	w.Header().Set("Content-Length", strconv.Itoa(len(content)))
	_, _ = w.Write(content) // the client reports a short body
}
