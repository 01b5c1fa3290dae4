package main

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/bench/trial"
)

func TestLoadRefusesBadInput(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("unexpected request %s", r.URL) }))
	defer server.Close()
	t.Setenv("STARLING_ADDR", server.URL)
	for args, want := range map[string]string{
		"--targets a==b": "needs --addr", "--addr= --targets a==b": "is empty", "--addr URL": "targets", "--addr URL --targets a": "targets",
		"--addr URL --targets a==b --broken 5%": "cannot be used", "--broken 0.05": "percentage", "--broken NaN%": "broken", "--broken 90%": "broken",
		"--machines 0": "machines", "--regions 11": "regions", "--apps 0": "apps", "--deployments 0": "deployments", "--prefix A": "prefix", "--rate -1": "rate",
		"--churn 5%": "needs --serving", "--serving --churn 5": "percentage", "--serving --churn NaN%": "churn", "--serving --machines 5": "each region",
		"--serving --broken 5%": "cannot be used", "--serving --addr URL --targets a==b": "cannot be used", "--serving --request-rate 0": "request-rate",
		"--min-requests 1": "needs --serving", "--min-shipped 1": "needs --serving", "--serving --min-requests -1": "min-requests: -1",
		"--serving --min-shipped -1": "min-shipped: -1", "--serving --deployments 7 --min-shipped 8": "min-shipped: 8",
	} {
		if _, err := do(t, strings.Fields("load "+strings.ReplaceAll(args, "URL", server.URL))...); !isUsage(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", args, err)
		}
	}
}

func TestResultsOmitTheToken(t *testing.T) {
	const token = "s3cret"
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	scenarios := registry(newMeter(os.Stderr))
	s, err := scenarios.New("load")
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"load", "--token", token, "--token=" + token, "--addr", server.URL, "--targets", "a==b"}
	if err := s.Params.Parse(args); err != nil {
		t.Fatal(err)
	}
	file, err := trial.Once(s).Measure(t.Context(), trial.File{Command: commandLine(args)}, trial.Watch{Begin: func(string) {}})
	if file == nil {
		t.Fatal(err)
	}
	var text bytes.Buffer
	if err := file.Write(&text); err != nil || strings.Contains(text.String(), token) {
		t.Errorf("%v: %s", err, &text)
	}
	if _, err := trial.ParsePlan([]byte(`scenario "load" { token = "`+token+`" }`), "plan.hcl", scenarios); err == nil || strings.Contains(err.Error(), token) {
		t.Errorf("a scenario file with a token: %v", err)
	}
}

func TestLoadAcceptsItsDefaults(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	if _, err := do(t, "load", "--addr", server.URL, "--targets", "a==b"); err == nil || isUsage(err) {
		t.Errorf("want the server's refusal, got %v", err)
	}
}
