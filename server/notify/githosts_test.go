package notify

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// host is a git host that keeps the states which one commit was given.
type host struct {
	*http.ServeMux
	t      *testing.T
	poster *Poster
	target Target

	mu     sync.Mutex
	states []string
}

func newHost(t *testing.T, kind starling.SinkKind, path string) *host {
	h := &host{ServeMux: http.NewServeMux(), t: t, poster: NewPoster(true, nil)}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if r.Header.Get("Authorization") != "Bearer a token" && r.Header.Get("Private-Token") != "a token" {
			t.Errorf("%s without the token", r.URL)
		}
		h.ServeHTTP(w, r)
	}))
	t.Cleanup(srv.Close)
	t.Cleanup(h.poster.Close)
	n := starling.NewSink{Kind: kind}
	n.SetDefaults()
	h.target = Target{Kind: kind, URL: srv.URL + path, Template: n.Template, Secret: "a token"}
	return h
}

// tell returns nil if the host has taken it.
func (h *host) tell(repo string, p starling.Phase) *Refusal {
	h.t.Helper()
	d := deployment()
	d.Spec.Source.Git = "https://git.example/acme/" + repo
	m := &Message{Text: strings.Repeat("💥 größer ", 30)}
	m.setDeployment(d, p)
	err := h.poster.Post(h.t.Context(), &h.target, m, now)
	r, ok := errors.AsType[*Refusal](err)
	if err != nil && !ok {
		h.t.Fatal(err)
	}
	return r
}

func (h *host) read(r *http.Request) (status struct{ State, Description string }) {
	if err := json.NewDecoder(r.Body).Decode(&status); err != nil {
		h.t.Error(err)
	}
	return status
}

func (h *host) has(want string) {
	h.t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	if got := strings.Join(h.states, " "); got != want {
		h.t.Errorf("the commit was %s, want %s", got, want)
	}
}

func refuse(w http.ResponseWriter, status int, message string) {
	http.Error(w, fmt.Sprintf(`{"message":%q}`, message), status)
}

// Limits and redirects are those of GitHub's "Best practices for using the REST API".
func TestGitHub(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the token has left its host") }))
	t.Cleanup(other.Close)
	h := newHost(t, starling.SinkGitHub, "/repos/{owner}/{repo}/statuses/{sha}")
	h.HandleFunc("POST /repositories/42/statuses/"+sha, func(w http.ResponseWriter, r *http.Request) {
		s := h.read(r)
		if len([]rune(s.Description)) > 140 || strings.Contains(s.Description, "💥") {
			refuse(w, 422, "Validation Failed")
			return
		}
		h.states = append(h.states, s.State)
		w.WriteHeader(http.StatusCreated)
	})
	h.HandleFunc("POST /repos/acme/{repo}/statuses/"+sha, func(w http.ResponseWriter, r *http.Request) {
		theirs := now.Add(-3 * time.Hour)
		w.Header().Set("Date", theirs.Format(http.TimeFormat))
		w.Header().Set("X-Ratelimit-Remaining", "17")
		w.Header().Set("X-Ratelimit-Reset", fmt.Sprint(theirs.Unix()+3599))
		switch code, err := strconv.Atoi(r.PathValue("repo")); {
		case err == nil:
			http.Redirect(w, r, "http://"+r.Host+"/repositories/42/statuses/"+sha, code)
		case r.PathValue("repo") == "away":
			http.Redirect(w, r, other.URL, http.StatusTemporaryRedirect)
		case r.PathValue("repo") == "circle":
			http.Redirect(w, r, r.URL.Path, http.StatusTemporaryRedirect)
		case r.PathValue("repo") == "spent":
			w.Header().Set("X-Ratelimit-Remaining", "0")
			refuse(w, 403, "API rate limit exceeded for user ID 1.")
		case r.PathValue("repo") == "hasty":
			refuse(w, 403, "You have exceeded a secondary rate limit.")
		default:
			refuse(w, 403, "Resource not accessible by personal access token")
		}
	})
	for _, code := range []string{"301", "302", "307"} {
		if r := h.tell(code, starling.PhaseFailed); r != nil {
			t.Errorf("renamed, %s: %v", code, r)
		}
	}
	for _, repo := range []string{"away", "circle"} {
		if r := h.tell(repo, starling.PhaseFailed); r == nil || !r.Final() {
			t.Errorf("%s: %v", repo, r)
		}
	}
	for repo, want := range map[string]time.Duration{"spent": time.Hour, "hasty": time.Minute, "closed": 0} {
		if r := h.tell(repo, starling.PhaseFailed); r == nil || r.Final() || r.After != want {
			t.Errorf("%s: %#v", repo, r)
		}
	}
	h.has("failure failure failure")
}

// As GitLab's Ci::CreateCommitStatusService: a status that is under way goes forward only, and after its end another begins.
func TestGitLab(t *testing.T) {
	h := newHost(t, starling.SinkGitLab, "/api/v4/projects/{project}/statuses/{sha}")
	last := ""
	h.HandleFunc("POST /api/v4/projects/{id}/statuses/"+sha, func(w http.ResponseWriter, r *http.Request) {
		switch id, state := r.PathValue("id"), h.read(r).State; {
		case id == "acme/old":
			refuse(w, 405, "Non GET methods are not allowed for moved projects")
		case id == "acme/locked":
			refuse(w, 409, "Another update to this commit status is in progress")
		case id != "acme/hello" && id != "42":
			refuse(w, 400, "State is required")
		case state == "pending" && (last == "pending" || last == "running"):
			refuse(w, 400, "Cannot transition status via :enqueue from :"+last)
		case state == "running" && last == "running":
			refuse(w, 400, "Cannot transition status via :run from :running")
		default:
			last, h.states = state, append(h.states, state)
			w.WriteHeader(http.StatusCreated)
		}
	})
	h.Handle("GET /api/v4/projects/acme%2Fold", http.RedirectHandler("/api/v4/projects/42", http.StatusMovedPermanently))
	h.HandleFunc("GET /api/v4/projects/42", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"id":42,"description":%q}`, strings.Repeat("long ", 2000))
	})
	for _, repo := range []string{"hello", "old"} {
		for _, p := range []starling.Phase{"queued", "queued", "building", "rolling_out", "queued", "succeeded"} {
			if r := h.tell(repo, p); r != nil {
				t.Errorf("%s of %s: %v", p, repo, r)
			}
		}
	}
	for repo, final := range map[string]bool{"locked": false, "wrong": true} {
		if r := h.tell(repo, starling.PhaseFailed); r == nil || r.Final() != final {
			t.Errorf("%s: %#v", repo, r)
		}
	}
	h.has("pending running success pending running success")
}

// Slack finds mentions in angle brackets anywhere, and plain ones in every mrkdwn object that is not verbatim.
func TestMentionsStayText(t *testing.T) {
	m := &Message{Text: "@channel <!here> <@U1> " + strings.Repeat("&", 2*maxReasonBytes), Data: Details{By: "@everyone <!channel>"}}
	_, body, _, err := (&Target{Kind: starling.SinkSlack}).form(m)
	if s := string(body); err != nil || strings.Count(s, `"mrkdwn"`) != strings.Count(s, `"verbatim":true`) || strings.Contains(s, `\u003c`) || strings.Count(s, "@channel") != 2 {
		t.Errorf("%s, %v", body, err)
	}
	if n := len(slackOf(m).Blocks[0].Text.Text); n > 3000 {
		t.Errorf("a block of %d bytes", n)
	}
}
