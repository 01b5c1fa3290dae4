package node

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

// Logger returns a logger in the configured format, whose level follows reloads. Call Finish first.
func (c *Config) Logger(w io.Writer) *slog.Logger {
	var h slog.Handler = slog.NewTextHandler(w, &slog.HandlerOptions{Level: c.level})
	if c.LogJSON {
		h = slog.NewJSONHandler(w, &slog.HandlerOptions{Level: c.level, ReplaceAttr: stringifyAttr})
		h = uniqueKeys{h, []string{slog.TimeKey, slog.LevelKey, slog.MessageKey}}
	}
	return slog.New(h).With("node", c.Name, "region", c.Region)
}

// stringifyAttr formats values in JSON logs as in text logs: 1.5s, not 1500000000.
func stringifyAttr(_ []string, a slog.Attr) slog.Attr {
	if s, ok := a.Value.Any().(fmt.Stringer); ok && a.Value.Kind() != slog.KindTime {
		a.Value = slog.StringValue(fmt.Sprint(s)) // Sprint tolerates a nil pointer
	}
	return a
}

// uniqueKeys appends _ to a duplicate key in a log record, as when a server logs about another region. JSON parsers
// would otherwise reject the line, or keep only one of the values.
type uniqueKeys struct {
	slog.Handler
	taken []string
}

// add makes an attribute's key unique and records it. Call it only on a copy of the handler.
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
