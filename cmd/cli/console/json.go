package console

import (
	"encoding/json"
	"io"
)

// PrintJSON prints v as indented JSON.
func PrintJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false) // app show prints commands with && in them
	return enc.Encode(v)
}
