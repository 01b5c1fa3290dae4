package outbound

import (
	"encoding/base64"
	"html"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxSecrets   = 256 // the least recently added are forgotten
	maxFormBytes = 64 << 10
)

var (
	// secretNameRE matches the names of headers and parameters that carry credentials.
	secretNameRE = regexp.MustCompile(`(?i)(authorization|token|secret|password|signature|sig|credential|key|code|verifier)$`)
	// authorizationRE matches credentials that another program has sent, such as those of a git credential helper.
	authorizationRE = regexp.MustCompile(`\b(Basic|Bearer) [\w.~+/-]{16,}=*`)
)

// Secrets collects the credentials sent to a service, to mask them in its errors. The zero value is ready for concurrent use.
type Secrets struct {
	mu     sync.Mutex
	values []string
}

// Add records secret values.
func (s *Secrets) Add(values ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range values {
		s.values = append(slices.DeleteFunc(s.values, func(old string) bool { return old == v }), v)
	}
	s.values = s.values[max(0, len(s.values)-maxSecrets):]
}

// AddLogin records a login, also as Basic authentication encodes it. Without a real password, the user name is a token.
func (s *Secrets) AddLogin(user, password string) {
	s.Add(password, base64.RawStdEncoding.EncodeToString([]byte(user+":"+password)))
	if password == "" || password == "x-oauth-basic" {
		s.Add(user)
	}
	if decoded, err := url.QueryUnescape(password); err == nil { // RFC 6749, section 2.3.1
		s.Add(decoded)
	}
}

// AddRequest records the credentials in a request's URL and headers.
func (s *Secrets) AddRequest(req *http.Request) {
	s.addNamed(req.Header)
	s.addNamed(req.URL.Query())
	if _, token, ok := strings.Cut(req.Header.Get("Authorization"), " "); ok {
		s.Add(token)
	}
	if user, password, ok := req.BasicAuth(); ok {
		s.AddLogin(user, password)
	}
	if user := req.URL.User; user != nil {
		password, _ := user.Password()
		s.AddLogin(user.Username(), password)
	}
}

// SecretsOf returns the credentials of one request. All configured headers count as secret, whatever their names.
func SecretsOf(req *http.Request, configured map[string]string) *Secrets {
	s := new(Secrets)
	s.AddRequest(req)
	for _, value := range configured {
		s.Add(value)
	}
	return s
}

func (s *Secrets) addNamed(fields map[string][]string) {
	for name, values := range fields {
		if secretNameRE.MatchString(name) {
			s.Add(values...)
		}
	}
}

func (s *Secrets) addForm(req *http.Request) error {
	if req.GetBody == nil || req.Header.Get("Content-Type") != "application/x-www-form-urlencoded" {
		return nil
	}
	body, err := req.GetBody()
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // only read
	text, err := io.ReadAll(io.LimitReader(body, maxFormBytes))
	s.addNamed((&url.URL{RawQuery: string(text)}).Query())
	return err
}

// Record returns a transport that records the credentials of each request, including those in a form.
func (s *Secrets) Record(next http.RoundTripper) http.RoundTripper { return recorder{s, next} }

type recorder struct {
	secrets *Secrets
	next    http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (r recorder) RoundTrip(req *http.Request) (*http.Response, error) {
	r.secrets.AddRequest(req)
	if err := r.secrets.addForm(req); err != nil {
		return nil, err
	}
	return r.next.RoundTrip(req)
}

// Mask hides the secrets in text. Call it before shortening the text, which could leave part of a secret.
func (s *Secrets) Mask(text string) string {
	s.mu.Lock()
	var forms [][]byte
	for _, v := range s.values {
		forms = append(forms, []byte(v), []byte(url.PathEscape(v)), []byte(html.EscapeString(v)), []byte(strings.ReplaceAll(v, "/", `\/`)))
	}
	s.mu.Unlock()
	return authorizationRE.ReplaceAllString(starling.MaskSecrets(forms...).Replace(text), "$1 "+starling.Mask)
}

// MaskError wraps err with a masked message. It returns nil for nil.
func (s *Secrets) MaskError(err error) error {
	if err == nil {
		return nil
	}
	return &maskedError{s.Mask(err.Error()), err}
}

type maskedError struct {
	text  string
	cause error
}

func (e *maskedError) Error() string { return e.text }
func (e *maskedError) Unwrap() error { return e.cause }
