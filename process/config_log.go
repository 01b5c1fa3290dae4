package process

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"

	"github.com/starlingdeploy/starling"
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
