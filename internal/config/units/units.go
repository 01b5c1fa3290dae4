// Package units reads sizes, rates and durations as people write them in agent files and flags.
package units

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// ParseBytes reads "500GiB", "10GB" or "1048576" as bytes.
func ParseBytes(field, s string) (int64, error) {
	n, err := parseUnits(s, []unit{
		{"kib", 1 << 10}, {"mib", 1 << 20}, {"gib", 1 << 30}, {"tib", 1 << 40},
		{"kb", 1e3}, {"mb", 1e6}, {"gb", 1e9}, {"tb", 1e12}, {"b", 1}, {"", 1},
	})
	if err != nil {
		return 0, starling.Invalidf(field, "%q: want a size like 500GiB", s)
	}
	return n, nil
}

// ParseRate reads "1Gbit" as bytes per second; the empty string is no limit, 0.
func ParseRate(field, s string) (int64, error) {
	if s == "" {
		return 0, nil
	}
	n, err := parseUnits(s, []unit{{"kbit", 1e3 / 8}, {"mbit", 1e6 / 8}, {"gbit", 1e9 / 8}})
	if err != nil {
		return 0, starling.Invalidf(field, "%q: want a rate like 100Mbit or 1Gbit (per second)", s)
	}
	return n, nil
}

// Day is 24 hours, whatever a calendar says.
const Day = 24 * time.Hour

// ParseDuration reads what time.ParseDuration reads, and days in front of it: "30d", "1.5d", "1d12h".
func ParseDuration(s string) (time.Duration, error) {
	wrong := errors.New("want a duration like 90s, 15m, 12h or 30d, 292 years at most")
	days, rest, ok := strings.Cut(s, "d")
	if !ok {
		days, rest = "0", s
	} else if rest == "" {
		rest = "0"
	}
	if strings.Trim(days, "0123456789.") != "" || ok && strings.ContainsAny(rest, "+-") {
		return 0, wrong
	}
	asHours, errDays := time.ParseDuration(days + "h")
	d, err := time.ParseDuration(rest)
	if errDays != nil || err != nil || asHours > (math.MaxInt64-max(d, 0))/24 {
		return 0, wrong
	}
	return 24*asHours + d, nil
}

type unit struct {
	suffix string
	factor float64
}

func parseUnits(s string, units []unit) (int64, error) {
	low := strings.ToLower(strings.TrimSpace(s))
	for _, u := range units {
		num, ok := strings.CutSuffix(low, u.suffix)
		if !ok {
			continue
		}
		f, err := strconv.ParseFloat(strings.TrimSpace(num), 64)
		if err != nil {
			continue
		}
		if v := f * u.factor; v >= 1 && v < math.MaxInt64/2 {
			return int64(v), nil
		}
	}
	return 0, fmt.Errorf("not a quantity: %q", s)
}
