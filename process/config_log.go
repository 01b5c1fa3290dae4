package process

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func (c *Config) readLog(s *settings) error {
	if err := s.logLevel.UnmarshalText([]byte(cmp.Or(c.LogLevel, "info"))); err != nil {
		return starling.Invalidf("log_level", "%q: use debug, info, warn or error", c.LogLevel)
	}
	c.level = new(slog.LevelVar)
	c.level.Set(s.logLevel)
	return nil
}

// Logger returns a log in the form that c says, whose level follows reloads. Finish comes before it.
func (c *Config) Logger(w io.Writer) *slog.Logger {
	var h slog.Handler = slog.NewTextHandler(w, &slog.HandlerOptions{Level: c.level})
	if c.LogJSON {
		h = slog.NewJSONHandler(w, &slog.HandlerOptions{Level: c.level, ReplaceAttr: asInText})
		h = uniqueKeys{h, []string{slog.TimeKey, slog.LevelKey, slog.MessageKey}}
	}
	return slog.New(h).With("node", c.Name, "region", c.Region)
}

// asInText has values in JSON read as they do in text: 1.5s, not 1500000000.
func asInText(_ []string, a slog.Attr) slog.Attr {
	if s, ok := a.Value.Any().(fmt.Stringer); ok && a.Value.Kind() != slog.KindTime {
		a.Value = slog.StringValue(fmt.Sprint(s)) // which a nil pointer does not upset
	}
	return a
}

// uniqueKeys puts _ behind a key that a line has already, as when a server tells of another region. Readers of JSON would
// refuse the line, or keep one of the two values.
type uniqueKeys struct {
	slog.Handler
	taken []string
}

// add is for a copy of the handler.
func (h *uniqueKeys) add(a slog.Attr) slog.Attr {
	for slices.Contains(h.taken, a.Key) {
		a.Key += "_"
	}
	h.taken = append(slices.Clip(h.taken), a.Key)
	return a
}

// WithAttrs implements slog.Handler.
func (h uniqueKeys) WithAttrs(attrs []slog.Attr) slog.Handler {
	for i := range attrs {
		attrs[i] = h.add(attrs[i])
	}
	return uniqueKeys{h.Handler.WithAttrs(attrs), h.taken}
}

// Handle implements slog.Handler.
func (h uniqueKeys) Handle(ctx context.Context, r slog.Record) error {
	out := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		out.AddAttrs(h.add(a))
	}
	return h.Handler.Handle(ctx, out)
}
