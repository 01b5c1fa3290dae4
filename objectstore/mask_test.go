package objectstore

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestTokenRepeatedByTheServiceIsMasked(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token := r.Header.Get("X-Amz-Security-Token")
		http.Error(w, "<Error><Code>Bad "+token+"</Code><Message>"+token+"</Message></Error>", http.StatusForbidden)
	}))
	defer service.Close()
	file := testenv.WriteFile(t, "credentials", "aws_access_key_id = a\naws_secret_access_key = b\naws_session_token = open-sesame\n")
	bucket, err := Config{URL: "s3://bucket", Endpoint: service.URL, Region: "r", CredentialsFile: file}.Open(new(http.Transport))
	if err != nil {
		t.Fatal(err)
	}
	_, err = bucket.Get(t.Context(), "key", 1, nil)
	if err == nil || strings.Contains(err.Error(), "sesame") || !strings.Contains(err.Error(), "Bad "+starling.Mask) {
		t.Errorf("got %v", err)
	}
}
