package starling

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Mask stands where a text would tell a secret.
const Mask = "***"

var urlRE = regexp.MustCompile(`[A-Za-z][A-Za-z0-9+.-]*://\S+`)

// MaskURLs hides in each URL of a text what may be a secret: user and password, of which
// https takes either for a token, and the values of a query. The user of ssh alone is none.
func MaskURLs(s string) string {
	if !strings.Contains(s, "://") {
		return s
	}
	return urlRE.ReplaceAllStringFunc(s, maskURL)
}

func maskURL(s string) string {
	scheme, rest, _ := strings.Cut(s, "://")
	authority := rest
	if i := strings.IndexAny(rest, "/?#"); i >= 0 {
		authority = rest[:i]
	}
	at := strings.LastIndexByte(authority, '@')
	if _, port, ok := strings.Cut(authority, ":"); at < 0 && ok && strings.Trim(port, "0123456789") != "" {
		at = strings.LastIndexByte(rest, '@') // a password with a slash in it, which nobody wrote as %2F
	}
	if at >= 0 {
		if user := rest[:at]; !strings.HasSuffix(scheme, "ssh") || strings.ContainsAny(user, ":/") {
			rest = Mask + rest[at:]
		}
	}
	if before, query, ok := strings.Cut(rest, "?"); ok {
		rest = before + "?" + maskQuery(query)
	}
	return scheme + "://" + rest
}

// maskQuery keeps the names of fields, and what may follow a URL in a sentence.
func maskQuery(query string) string {
	query, end := strings.TrimRight(query, `'"/:,.)]`), query
	fields := strings.Split(query, "&")
	for i, f := range fields {
		if name, _, ok := strings.Cut(f, "="); ok {
			fields[i] = name + "=" + Mask
		} else if f != "" {
			fields[i] = Mask
		}
	}
	return strings.Join(fields, "&") + end[len(query):]
}

// UnmaskURL returns the URL that stands behind one that was shown masked: known, if given is
// what MaskURLs makes of it, else given itself. It fails if given is masked and not known:
// the secret is to be given again.
func UnmaskURL(given, known string) (string, error) {
	switch {
	case given == known || !strings.Contains(given, Mask):
		return given, nil
	case given == MaskURLs(known):
		return known, nil
	}
	return "", Invalidf("source.git", "%.200q contains a masked secret: replace %s with the secret, or use the worker's git credentials", MaskURLs(given), Mask)
}

// Masked returns the app as it may be shown: a itself, if its spec has no secret in a URL.
func (a *App) Masked() *App {
	git := MaskURLs(a.Source.Git)
	if git == a.Source.Git {
		return a
	}
	shown := *a
	shown.Source.Git = git
	return &shown
}

// Masked returns the deployment as it may be shown: d itself, if its spec has no secret in a URL.
func (d *Deployment) Masked() *Deployment {
	spec := d.Spec.Masked()
	if spec == &d.Spec {
		return d
	}
	shown := *d
	shown.Spec = *spec
	return &shown
}

// minMaskedBytes is the length of the shortest line that is masked: without shorter ones texts would be full of holes.
const minMaskedBytes = 4

// SecretLines lists what is masked of some values, the longest first.
func SecretLines(values ...[]byte) (lines []string) {
	for _, value := range values {
		for line := range strings.Lines(string(value)) {
			if line = strings.TrimSpace(line); len(line) >= minMaskedBytes {
				lines = append(lines, line)
			}
		}
	}
	slices.SortFunc(lines, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) }) // one may begin with another
	return slices.Compact(lines)
}

// MaskSecrets returns what puts Mask in place of each line of the values.
func MaskSecrets(values ...[]byte) *strings.Replacer {
	var pairs []string
	for _, line := range SecretLines(values...) {
		pairs = append(pairs, line, Mask)
	}
	return strings.NewReplacer(pairs...)
}
