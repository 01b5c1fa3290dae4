package cron

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDueTimes(t *testing.T) {
	for _, c := range []struct{ name, schedule, zone, from, want string }{
		{"a skipped time is due at the jump", "30 2 * * *", "Europe/Berlin", "2027-03-27T00:00:00Z", "03-27 01:30, 03-28 01:00, 03-29 00:30"},
		{"two skipped times are one run", "0,30 2 * * *", "Europe/Berlin", "2027-03-28T00:00:00Z", "03-28 01:00, 03-29 00:00"},
		{"a repeated time is due once", "30 2 * * *", "Europe/Berlin", "2027-10-30T12:00:00Z", "10-31 00:30, 11-01 01:30"},
		{"also for a leader that begins in the repeated hour", "30 2 * * *", "Europe/Berlin", "2027-10-31T01:10:00Z", "11-01 01:30"},
		{"hourly in autumn", "@hourly", "Europe/Berlin", "2027-10-30T23:30:00Z", "10-31 00:00, 10-31 01:00, 10-31 02:00"},
		{"hourly in spring", "30 * * * *", "Europe/Berlin", "2027-03-28T00:00:00Z", "03-28 00:30, 03-28 01:30"},
		{"either day field matches", "0 0 13 * FRI", "", "2027-01-09T00:00:00Z", "01-13 00:00, 01-15 00:00"},
		{"Sunday is 7 too", "0 0 * * 6-7", "", "2027-01-08T00:00:00Z", "01-09 00:00, 01-10 00:00, 01-16 00:00"},
		{"a range may pass midnight", "0 23-1 * * *", "", "2027-01-08T12:00:00Z", "01-08 23:00, 01-09 00:00, 01-09 01:00, 01-09 23:00"},
		{"leap days", "0 12 29 2 *", "America/New_York", "2028-03-01T00:00:00Z", "02-29 17:00"},
	} {
		s, err := Parse("j", &starling.ScheduledJob{Schedule: c.schedule, TimeZone: c.zone})
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		at, _ := time.Parse(time.RFC3339, c.from)
		var got []string
		for range strings.Count(c.want, ",") + 1 {
			at = s.Next(at)
			got = append(got, at.Format("01-02 15:04"))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %s", c.name, got, c.want)
		}
	}
}

func TestADailyJobIsDueOnceOnEachDayOfTheYear(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		zone := rapid.SampledFrom([]string{"Europe/Berlin", "America/New_York", "America/Santiago", "Australia/Lord_Howe", "Asia/Kolkata"}).Draw(t, "zone")
		s, err := Parse("j", &starling.ScheduledJob{Schedule: rapid.StringMatching(`(0|15|45) [0-3] \* \* \*`).Draw(t, "schedule"), TimeZone: zone})
		if err != nil {
			t.Fatal(err)
		}
		at := time.Date(2026, 12, 31, 23, 0, 0, 0, s.zone)
		for day := 1; day <= 365; day++ {
			if at = s.Next(at); at.In(s.zone).YearDay() != day {
				t.Fatalf("run %d is due at %s", day, at.In(s.zone))
			}
		}
	})
}

func TestMistakesAreNamed(t *testing.T) {
	for _, c := range []struct{ schedule, zone, want string }{
		{"", "", "five fields"}, {"0 0 3 * * *", "", "five fields"}, {"@reboot", "", "five fields"}, {"61 * * * *", "", "61"},
		{"0 0 30 2 *", "", "no such day"}, {"*/0 * * * *", "", "*/0"},
		{"@daily", "Berlin", "time_zone"}, {"@daily", "Local", "time_zone"},
	} {
		if _, err := Parse("j", &starling.ScheduledJob{Schedule: c.schedule, TimeZone: c.zone}); !starling.IsInvalid(err) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q in %q: %v", c.schedule, c.zone, err)
		}
	}
}
