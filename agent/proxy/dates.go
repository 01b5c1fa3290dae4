package proxy

import "net/http"

// A restored release's files are older than the copies that browsers have, and most servers answer "not modified" for any
// later date. So the proxy then compares dates itself, and accepts only an equal one.

const ifModifiedSince = "if-modified-since"

// withholdDate removes If-Modified-Since from a request, and keeps its value unless an entity tag decides.
func (r *request1) withholdDate() {
	if date := fieldOf(r.head, ifModifiedSince); date != "" {
		if r.head = appendLine(withoutFields(r.head, ifModifiedSince)); fieldOf(r.head, "if-none-match") == "" {
			r.date = date
		}
	}
}

// answerForDate returns what answers in the app's place if the client has the file with the withheld date, or nil.
func (x *exchange) answerForDate() http.Handler {
	if x.request.date == "" || x.response.status != http.StatusOK || fieldOf(x.response.head, "last-modified") != x.request.date {
		return nil
	}
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, fields := splitHead(x.response.head)
		for h := range fields {
			switch h.name {
			case "connection", "keep-alive", "transfer-encoding", "content-length", "content-type", "content-encoding":
			default:
				w.Header().Add(h.name, h.value)
			}
		}
		w.WriteHeader(http.StatusNotModified)
	})
}
