package starling

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Mask replaces secrets in displayed text.
const Mask = "***"

var urlRE = regexp.MustCompile(`[A-Za-z][A-Za-z0-9+.-]*://\S+`)

// MaskURLs masks possible secrets in each URL in s: query values, and both user and password, because either can be a
// token over HTTPS. An SSH user without a password is kept.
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
		at = strings.LastIndexByte(rest, '@') // a password with an unescaped slash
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

// maskQuery masks the values of a query. It keeps field names and trailing punctuation.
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

// UnmaskURL returns known if given is its masked form, and given if that is not masked. Any other masked URL is an
// error: the caller must supply the secret again.
func UnmaskURL(given, known string) (string, error) {
	switch {
	case given == known || !strings.Contains(given, Mask):
		return given, nil
	case given == MaskURLs(known):
		return known, nil
	}
	return "", Invalidf("source.git", "%.200q contains a masked secret: replace %s with the secret, or use the worker's git credentials", MaskURLs(given), Mask)
}

// Masked returns a copy of the app with secrets in its git URL masked, or a itself if there are none.
func (a *App) Masked() *App {
	git := MaskURLs(a.Source.Git)
	if git == a.Source.Git && a.Upkeep.Builds == nil {
		return a
	}
	shown := *a
	shown.Source.Git, shown.Upkeep.Builds = git, nil
	return &shown
}

// Masked returns a copy of the deployment with secrets in its git URL masked, or d itself if there are none.
func (d *Deployment) Masked() *Deployment {
	spec := d.Spec.Masked()
	if spec == &d.Spec {
		return d
	}
	shown := *d
	shown.Spec = *spec
	return &shown
}

// minMaskedBytes is the length of the shortest line that is masked. Shorter lines would match too much unrelated text.
const minMaskedBytes = 4

// SecretLines returns the distinct lines of the secret values that are long enough to mask, and the passwords of their URLs, the longest first.
func SecretLines(values ...[]byte) (lines []string) {
	for _, value := range values {
		for line := range strings.Lines(string(value)) {
			if line = strings.TrimSpace(line); len(line) >= minMaskedBytes {
				lines = append(append(lines, line), urlPasswords(line)...)
			}
		}
	}
	slices.SortFunc(lines, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) }) // a line may be a prefix of another
	return slices.Compact(lines)
}

var urlPasswordRE = regexp.MustCompile(`://([^\s:/@]*):([^\s/]{8,})@`)

// urlPasswords returns the password of a URL, as written and decoded, because database clients print it on its own.
// A short one, or one that repeats the user's name, would match too much unrelated text.
func urlPasswords(line string) []string {
	m := urlPasswordRE.FindStringSubmatch(line)
	if m == nil || m[1] == m[2] {
		return nil
	}
	if decoded, err := url.PathUnescape(m[2]); err == nil && len(decoded) >= minMaskedBytes && !strings.Contains(decoded, "\n") {
		return []string{m[2], decoded}
	}
	return m[2:]
}

// quotings are the ways in which loggers, shells and databases print a value between quotes.
var quotings = []*strings.Replacer{
	strings.NewReplacer(`\`, `\\`),
	strings.NewReplacer(`\`, `\\`, `'`, `\'`),
	strings.NewReplacer(`\`, `\\`, `"`, `\"`),
	strings.NewReplacer(`\`, `\\`, `"`, `\"`, `$`, `\$`, "`", "\\`"),
	strings.NewReplacer(`\`, `\\`, `"`, `\"`, `&`, `\u0026`, `<`, `\u003c`, `>`, `\u003e`),
	strings.NewReplacer(`'`, `'\''`),
	strings.NewReplacer(`'`, `'"'"'`),
	strings.NewReplacer(`'`, `''`),
	strings.NewReplacer(`\`, `\\`, `"`, `\"`, `#$`, `\#$`, `#@`, `\#@`, `#{`, `\#{`),
	strings.NewReplacer(`\\`, `\`, `\t`, "\t"), // echo in sh
}

// escapeNonASCII writes other characters as JSON's escape sequences, as Python does.
func escapeNonASCII(s string) (out []byte) {
	for _, unit := range utf16.Encode([]rune(s)) {
		if unit < utf8.RuneSelf {
			out = utf8.AppendRune(out, rune(unit))
		} else {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return out
}

// MaskSecrets returns a replacer that substitutes Mask for each of the values' SecretLines.
func MaskSecrets(values ...[]byte) *strings.Replacer {
	var pairs []string
	forms := slices.Clone(values)
	for _, line := range SecretLines(values...) {
		inURL := url.URL{Path: line} // the error of a health check shows its URL
		forms = append(forms, []byte(inURL.EscapedPath()), []byte(url.QueryEscape(line)))
		for _, quoting := range quotings {
			quoted := quoting.Replace(line)
			forms = append(forms, []byte(quoted), escapeNonASCII(quoted))
		}
	}
	for _, line := range SecretLines(forms...) {
		pairs = append(pairs, line, Mask)
	}
	return strings.NewReplacer(pairs...)
}
