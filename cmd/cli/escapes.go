package cli

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode"
)

// controlRE matches a colour sequence, a Windows line end, or any other control character but tab and newline.
var controlRE = regexp.MustCompile(`\x1b\[[0-9;:]*m|\r\n|[\x00-\x08\x0b-\x1f\x7f-\x9f]`)

// forWriter makes a log's text safe for w if that is a terminal. Files and pipes get the text unchanged.
func forWriter(w io.Writer, text string) string {
	if f, ok := w.(*os.File); ok && isTerminal(f) {
		return escapeControls(text)
	}
	return text
}

// escapeControls keeps colours, and shows other control characters as text. Logs hold what an app's visitors sent, which
// could otherwise clear the screen, overwrite lines or set the clipboard.
func escapeControls(text string) string {
	return controlRE.ReplaceAllStringFunc(strings.ToValidUTF8(text, string(unicode.ReplacementChar)), func(s string) string {
		if r := []rune(s); len(r) == 1 {
			return fmt.Sprintf(`\x%02x`, r[0])
		}
		return s
	})
}
