package static

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/starlingdeploy/starling/internal/webfiles"
)

func TestDatabasesAndServerCodeAreHidden(t *testing.T) {
	dir := t.TempDir()
	site, err := Open(Config{Dir: dir, Hidden: webfiles.PrivateExtensions()})
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()
	for name, want := range map[string]int{
		"a.sql.gz": 404, "a.php.save": 404, "a.db3": 404, "terraform.tfstate.backup": 404, "_headers": 404, "_worker.js": 404, "a.sql.js": 200, "a.tar.gz": 200,
		"app.db": 404, "app.db-wal": 404, "config.PHP": 404, "config.php~": 404, "app.db.bak": 404, "id_rsa": 404, "id_rsa.pub": 200, "a.p12": 404, "db": 200, "db.js": 200,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		if site.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/"+name, nil)); w.Code != want {
			t.Errorf("%s: %d, want %d", name, w.Code, want)
		}
	}
}
