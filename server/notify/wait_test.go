package notify

import (
	"fmt"
	"net/http"
	"testing"
	"time"
)

func headers(pairs ...string) http.Header {
	h := http.Header{}
	for i := 0; i < len(pairs); i += 2 {
		h.Set(pairs[i], pairs[i+1])
	}
	return h
}

func TestHowLongToWait(t *testing.T) {
	soon := now.Add(40 * time.Minute)
	reset := fmt.Sprint(soon.Unix())
	for want, all := range map[time.Duration][]http.Header{
		0: {
			headers(), headers("Retry-After", "-5"), headers("Retry-After", "soon"), headers("Retry-After", "Sun, 06 Nov 1994 08:49:37 GMT"),
			headers("x-ratelimit-remaining", "4999", "x-ratelimit-reset", reset),
		},
		40 * time.Minute: {
			headers("Retry-After", "2400"), headers("Retry-After", soon.Format(http.TimeFormat)), headers("Retry-After", soon.Format(time.ANSIC)),
			headers("Date", "Sun, 06 Nov 1994 08:09:37 GMT", "Retry-After", "Sunday, 06-Nov-94 08:49:37 GMT"),
		},
		40*time.Minute + time.Second: {
			headers("x-ratelimit-remaining", "0", "x-ratelimit-reset", reset, "Retry-After", "60"),
			headers("RateLimit-Remaining", "0", "RateLimit-Reset", reset),
		},
		maxWait: {headers("Retry-After", "9999999999"), headers("Retry-After", "99999999999999999999999")},
	} {
		for _, h := range all {
			if got := waitOf(h, now); got != want {
				t.Errorf("%v: %s, want %s", h, got, want)
			}
		}
	}
}

func FuzzWait(f *testing.F) {
	f.Add("7", "1800000100", "Fri, 15 Jan 2027 08:00:00 GMT", uint32(90))
	f.Add("Fri, 31 Dec 9999 23:59:59 GMT", "9223372036854775807", "Mon, 01 Jan 0001 00:00:00 GMT", uint32(1<<31))
	f.Fuzz(func(t *testing.T, after, reset, date string, seconds uint32) {
		if got := waitOf(headers("Retry-After", after, "x-ratelimit-remaining", "0", "x-ratelimit-reset", reset, "Date", date), now); got < 0 || got > maxWait {
			t.Errorf("%s is out of bounds", got)
		}
		wait := time.Duration(seconds) * time.Second // 136 years at most
		for _, h := range []http.Header{
			headers("Retry-After", fmt.Sprint(seconds), "x-ratelimit-remaining", "1", "x-ratelimit-reset", reset, "Date", date),
			headers("Retry-After", now.Add(wait).Format(http.TimeFormat)),
			headers("x-ratelimit-remaining", "0", "x-ratelimit-reset", fmt.Sprint(now.Add(wait).Unix()-1)),
		} {
			if got := waitOf(h, now); got != min(wait, maxWait) {
				t.Errorf("%v: %s", h, got)
			}
		}
	})
}
