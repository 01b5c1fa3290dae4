package promquery

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestAnswers(t *testing.T) {
	// The server answers with the query itself.
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch query := r.PostFormValue("query"); {
		case r.URL.Path != "/below/api/v1/query" || r.Header.Get("Authorization") != "Bearer s3cret" || r.Header.Get("Tenant") != "shop":
			http.Error(w, "refused: "+r.Header.Get("Authorization"), http.StatusUnauthorized)
		case query == "slow":
			<-r.Context().Done()
		case query == "moved":
			http.Redirect(w, r, "/login", http.StatusFound)
		default:
			fmt.Fprint(w, query)
		}
	}))
	defer server.Close()
	s := Source{
		URL: &url.URL{Scheme: "https", Host: server.Listener.Addr().String(), Path: "/below/"}, Headers: map[string]string{"Tenant": "shop"},
		TokenFile: filepath.Join(t.TempDir(), "token"), Transport: server.Client().Transport,
	}
	ask := func(ctx context.Context, token, query, want string) {
		t.Helper()
		if err := os.WriteFile(s.TokenFile, []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(s.Query(ctx, query, time.Time{})); !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("%.100s: %.200s, want %s", query, got, want)
		}
	}
	answer := func(kind, result, warnings string) string {
		return fmt.Sprintf(`{"status":"success","warnings":[%s],"data":{"resultType":%q,"result":[%s]}}`, warnings, kind, result)
	}
	for _, c := range [][2]string{
		{answer("vector", `{"metric":{"a":"b"},"value":[1,"NaN"]},{"value":[1,"+Inf"]}`, ""), "[{map[a:b] NaN} {map[] +Inf}] <nil>"},
		{answer("vector", "", ""), "[] <nil>"},
		{answer("scalar", `1,"0.5"`, `"PromQL info: a hint"`), "[{map[] 0.5}] <nil>"},
		{answer("scalar", `1,"0.5"`, `"a store is away"`), "may be incomplete: a store is away"},
		{`{"status":"success","isPartial":true,"data":{"resultType":"scalar","result":[1,"0"]}}`, "incomplete (isPartial)"},
		{`{"status":"success","isPartial":false,"data":{"resultType":"scalar","result":[1,"0"]}}`, "[{map[] 0}] <nil>"},
		{answer("matrix", "", ""), "it returns a matrix"},
		{answer("vector", `{"histogram":[]}`, ""), "it does not return a number"},
		{answer("vector", strings.Repeat("{},", maxSeries)+"{}", ""), "aggregate"},
		{strings.Repeat("x", maxAnswerBytes+1), "aggregate"},
		{`{"status":"error","errorType":"timeout","error":"too slow"}`, "too slow"},
		{"<html>", "200 OK is not a Prometheus API response"},
		{"moved", "302 Found"},
	} {
		ask(t.Context(), "\ufeffs3cret\r\n", c[0], c[1])
	}
	ask(t.Context(), "old-s3cret", "up", "401 Unauthorized")
	ask(t.Context(), "Bearer s3cret", "up", "only a token")
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	ask(ctx, "s3cret", "slow", "query timed out")
}
