package starling

import "strings"

// MaxRefBytes bounds the name of a branch or tag.
const MaxRefBytes = 255

// CheckRef refuses what cannot name a commit of a repository: a branch, a tag, a full name
// such as refs/heads/main, or the beginning of a commit's id. The rules are those of git
// check-ref-format, and that none begins as an option does.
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
func IsSHA(s string) bool { return shaRE.MatchString(s) }
