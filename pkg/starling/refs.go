package starling

import "strings"

// MaxRefBytes bounds the name of a branch or tag.
const MaxRefBytes = 255

// CheckRef validates a branch, a tag, a full ref such as refs/heads/main, or an abbreviated commit ID. It applies the
// rules of git check-ref-format, and also rejects a leading dash, which git would read as an option.
func CheckRef(s string) error {
	const hint = "a tag, a branch, refs/heads/NAME, or an abbreviated commit SHA"
	bad := len(s) == 0 || len(s) > MaxRefBytes || s == "@" || strings.HasPrefix(s, "-") || strings.HasSuffix(s, ".") ||
		strings.Contains(s, "..") || strings.Contains(s, "@{") || strings.ContainsAny(s, " ~^:?*[\\") ||
		strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f || r == '�' })
	for part := range strings.SplitSeq(s, "/") {
		bad = bad || part == "" || part[0] == '.' || strings.HasSuffix(part, ".lock")
	}
	if bad {
		return WithHint("ref", hint, "%.80q is not a valid git ref", s)
	}
	return nil
}

// IsSHA reports whether s is the full id of a commit.
func IsSHA(s string) bool { return shaRE().MatchString(s) }
