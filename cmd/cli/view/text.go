package view

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/starlingdeploy/starling/internal/telemetry/logtext"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// OneLine makes one printable line of a text for people.
func OneLine(s string) string {
	lines := strings.FieldsFunc(s, func(r rune) bool { return r == '\n' || r == '\r' })
	return printable(strings.ReplaceAll(strings.Join(lines, "; "), ":; ", ": "))
}

// printable drops the control characters of a text from another program, which could move the cursor or change colours.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\t':
			return ' '
		case r < ' ', r >= 0x7f && r < 0xa0, r == 0xfffd:
			return -1
		}
		return r
	}, logtext.WithoutColours(s))
}

// roughly rounds an estimated duration: to seconds below 10 s, to 5 s below two minutes, and otherwise to minutes.
func roughly(MS int64) string {
	d := time.Duration(MS) * time.Millisecond
	switch {
	case d < 10*time.Second:
		return d.Round(time.Second).String()
	case d < 2*time.Minute:
		return d.Round(5 * time.Second).String()
	}
	return strings.TrimSuffix(d.Round(time.Minute).String(), "0s")
}

// controlRE matches a colour sequence, a Windows line end, or any other control character but tab and newline.
var controlRE = regexp.MustCompile(`\x1b\[[0-9;:]*m|\r\n|[\x00-\x08\x0b-\x1f\x7f-\x9f]`)

// EscapeControls keeps colours, and shows other control characters as text. Logs hold what an app's visitors sent, which
// could otherwise clear the screen, overwrite lines or set the clipboard.
func EscapeControls(text string) string {
	return controlRE.ReplaceAllStringFunc(strings.ToValidUTF8(text, string(unicode.ReplacementChar)), func(s string) string {
		if r := []rune(s); len(r) == 1 {
			return fmt.Sprintf(`\x%02x`, r[0])
		}
		return s
	})
}

// HumanBytes writes n bytes for people, e.g. 33.6 MB.
func HumanBytes(n int64) string {
	if n < 1000 {
		return fmt.Sprintf("%d B", n)
	}
	v, i := float64(n)/1000, 0
	for v >= 1000 && i < 3 {
		v, i = v/1000, i+1
	}
	return fmt.Sprintf("%.1f %cB", v, "kMGT"[i])
}

// MS formats a number of milliseconds.
func MS(n int64) string { return (time.Duration(n) * time.Millisecond).String() }

// commitOf names what a deployment builds or has built: the commit or, until that is known, the requested
// ref or image.
func commitOf(d *starling.Deployment) string {
	if d.SHA == "" {
		return cmp.Or(d.Ref, d.Image)
	}
	return ShortSHA(d.SHA)
}

// ShortSHA abbreviates a commit ID.
func ShortSHA(sha string) string { return sha[:min(12, len(sha))] }

// Percent formats a share, or "-" if there is no whole.
func Percent(part, all int64) string {
	if all <= 0 {
		return "-"
	}
	return strconv.FormatFloat(100*float64(part)/float64(all), 'f', 1, 64) + " %"
}

// OrDash returns "-" for an empty string.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

func countOf(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// someNames lists the first names and counts the rest.
func someNames(names []string) string {
	const named = 2
	if len(names) <= named+1 {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:named], ", "), len(names)-named)
}

// AndMore counts the items that a list omits. It is empty for 0.
func AndMore(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" and %d more", n)
}

// fit shortens s to at most columns characters. It keeps the end, where a reason has the error.
func fit(s string, columns int) string {
	if utf8.RuneCountInString(s) <= columns {
		return s
	}
	return starling.Clip(s, columns)
}

// cutTo shortens a name to at most columns characters, and keeps its beginning.
func cutTo(s string, columns int) string {
	if utf8.RuneCountInString(s) <= columns {
		return s
	}
	return string([]rune(s)[:columns-1]) + "…"
}

func shortTime(d time.Duration) string {
	s := d.Round(time.Second).String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// PromotionText returns a suffix that names the origin of a promoted release, or "" if p is nil.
func PromotionText(p *starling.Promotion) string {
	if p == nil {
		return ""
	}
	return fmt.Sprintf(", proven in %s as release %d", p.Environment, p.Release)
}

// Warnings puts each warning on a line of its own.
func Warnings(all []string) string {
	var b strings.Builder
	for _, text := range all {
		b.WriteString("warning: " + OneLine(text) + "\n")
	}
	return b.String()
}
