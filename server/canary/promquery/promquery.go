// Package promquery runs instant queries against the Prometheus HTTP API. Response sizes are bounded, and redirects are
// not followed. Errors contain no credentials, because anyone who may read a deployment sees them.
package promquery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/internal/host/outbound"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of an answer.
const (
	maxAnswerBytes = 1 << 20
	maxSeries      = 1000
)

// ErrQuery marks an error caused by the query rather than the server.
var ErrQuery = errors.New("invalid query")

var errTooMany = fmt.Errorf("the response has more than %d series or %d KiB: aggregate it, for example with sum or max", maxSeries, maxAnswerBytes>>10)

// Source is a server that implements the Prometheus HTTP API.
type Source struct {
	URL       *url.URL // base URL, without /api/v1
	Headers   map[string]string
	TokenFile string // holds a bearer token, and is read for each query; empty: none
	Transport http.RoundTripper
}

// Query evaluates a PromQL expression at the given time. A zero time means now, by the source's clock.
func (s *Source) Query(ctx context.Context, query string, at time.Time) ([]starling.Sample, error) {
	req, err := s.request(ctx, query, at)
	if err != nil {
		return nil, err
	}
	secrets := outbound.SecretsOf(req, s.Headers)
	res, err := s.Transport.RoundTrip(req)
	if err != nil {
		return nil, unanswered(secrets.MaskError(err))
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxAnswerBytes+1))
	switch {
	case err != nil:
		return nil, unanswered(secrets.MaskError(err))
	case len(body) > maxAnswerBytes:
		return nil, errTooMany
	}
	return decode(res.StatusCode, body, secrets.Mask)
}

func unanswered(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("query timed out")
	}
	return fmt.Errorf("no answer: %w", err)
}

func (s *Source) request(ctx context.Context, query string, at time.Time) (*http.Request, error) {
	form := url.Values{"query": {query}}
	if !at.IsZero() {
		form.Set("time", at.UTC().Format(time.RFC3339Nano))
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.URL.JoinPath("api/v1/query").String(), strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	for name, value := range s.Headers {
		req.Header.Set(name, value)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if s.TokenFile != "" {
		token, err := ReadToken(s.TokenFile)
		if err != nil {
			return nil, err
		}
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return req, nil
}

// ReadToken reads a bearer token from a file, which must contain exactly one word.
func ReadToken(file string) (string, error) {
	text, err := input.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("read the token: %w", err)
	}
	words := strings.Fields(input.Credential(string(text)))
	if len(words) != 1 {
		return "", fmt.Errorf("%s must contain only a token", file)
	}
	return words[0], nil
}

func decode(status int, body []byte, mask func(string) string) ([]starling.Sample, error) {
	var a struct {
		Status, ErrorType, Error string
		Warnings                 []string
		IsPartial                bool // VictoriaMetrics: a storage node did not answer
		Data                     struct {
			ResultType string
			Result     json.RawMessage
		}
	}
	switch err := json.Unmarshal(body, &a); {
	case err != nil || a.Status == "":
		return nil, fmt.Errorf("%d %s is not a Prometheus API response: check its url and credentials in the agent file", status, http.StatusText(status))
	case a.ErrorType == "bad_data":
		return nil, fmt.Errorf("%w: %.300s", ErrQuery, mask(a.Error))
	case a.Status != "success" || status != http.StatusOK:
		return nil, fmt.Errorf("%d %s: %.300s", status, http.StatusText(status), mask(a.Error))
	case a.IsPartial:
		return nil, errors.New("the response is incomplete (isPartial)")
	}
	for _, w := range a.Warnings { // a store may be down, and it may hold the series that show errors
		if !strings.HasPrefix(w, "PromQL info:") {
			return nil, fmt.Errorf("the response may be incomplete: %.300s", mask(w))
		}
	}
	return samples(a.Data.ResultType, a.Data.Result)
}

func samples(kind string, result json.RawMessage) ([]starling.Sample, error) {
	all := make([]struct {
		Metric map[string]string
		Value  [2]any // a time, and a number as text
	}, 1)
	var into any = &all
	if kind == "scalar" {
		into = &all[0].Value
	} else if kind != "vector" {
		return nil, fmt.Errorf("%w: it returns a %.20s: want one number per series, as rate and avg_over_time return", ErrQuery, kind)
	}
	if err := json.Unmarshal(result, into); err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	if len(all) > maxSeries {
		return nil, errTooMany
	}
	out := make([]starling.Sample, len(all))
	for i, s := range all {
		value, err := strconv.ParseFloat(fmt.Sprint(s.Value[1]), 64)
		if err != nil {
			return nil, fmt.Errorf("%w: it does not return a number: for a histogram, use histogram_quantile", ErrQuery)
		}
		out[i] = starling.Sample{Labels: s.Metric, Value: value}
	}
	return out, nil
}
