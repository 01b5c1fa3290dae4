package sinks

import (
	"strconv"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/server/notify"
)

func queueOf(apps int) *queue {
	q := &queue{pace: New(nil).Pace, failing: map[string]failure{}}
	for i := range apps {
		q.entries = append(q.entries, &entry{Message: &notify.Message{Data: notify.Details{App: strconv.Itoa(i)}}})
	}
	return q
}

func TestOutageCausesFewRequests(t *testing.T) {
	for refusal, most := range map[*notify.Refusal]int{{Status: 503}: 32, {Status: 401}: 14, {Status: 403, After: time.Minute}: 1} {
		q, start, requests := queueOf(5000), time.Unix(0, 0), 0
		for now := start; now.Sub(start) < time.Minute; {
			if e, wait := q.next(now); e == nil {
				now = now.Add(wait)
			} else if requests++; q.failed(e, refusal, 0, now) || requests > most {
				t.Fatalf("%v: %d requests, %d messages left", refusal, requests, len(q.entries))
			}
		}
	}
}

func TestRefusedAppsDelayNobody(t *testing.T) {
	const refused = 100
	q, now, refusal := queueOf(refused+maxOvertaken), time.Unix(0, 0), &notify.Refusal{Status: 403}
	for i := range len(q.entries) {
		switch e, _ := q.next(now); {
		case e == nil:
			t.Fatalf("message %d must wait", i)
		case i < refused:
			q.failed(e, refusal, 0, now)
		default:
			q.delivered(e)
		}
	}
	for _, age := range []time.Duration{time.Minute, minFailing} {
		if dropped := q.failed(q.entries[0], refusal, age, now.Add(age)); dropped || (q.resumeAt(now.Add(age)) == nil) != (age == minFailing) {
			t.Errorf("after %s: dropped is %t, and a new leader resumes at %v", age, dropped, q.resumeAt(now.Add(age)))
		}
	}
}

func TestAnOutageKeepsTheOrder(t *testing.T) {
	for _, outage := range []time.Duration{time.Second, 4 * time.Second, time.Hour} {
		q, start := queueOf(4), time.Unix(0, 0)
		for now := start; len(q.entries) > 0; {
			switch e, wait := q.next(now); {
			case e == nil:
				now = now.Add(wait)
			case now.Sub(start) < outage:
				q.failed(e, &notify.Refusal{Status: 503}, 0, now)
			case e != q.entries[0]:
				t.Fatalf("after %s, app %s comes before %s", outage, e.Data.App, q.entries[0].Data.App)
			default:
				q.delivered(e)
			}
		}
	}
}
