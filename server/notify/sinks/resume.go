package sinks

import (
	"fmt"
	"slices"
	"strings"
)

// maxListed bounds the undelivered messages in starling.SinkProgress.Queue. A new leader repeats what follows the last of them.
const maxListed = 256

func (p position) String() string { return fmt.Sprintf("%d.%d", p.index, p.n) }

func (p position) after(o position) bool { return p.index > o.index || p.index == o.index && p.n > o.n }

// describe returns SinkProgress.Queue: a position, and those of the undelivered messages up to it. first is from resumeAt.
func (q *queue) describe(first *entry, read position) string {
	if first.overtaken == 0 {
		return ""
	}
	entries := q.entries[slices.Index(q.entries, first):]
	if len(entries) > maxListed {
		entries, read = entries[:maxListed], entries[maxListed].after
	}
	words := []string{read.String()}
	for _, e := range entries {
		words = append(words, e.at.String())
	}
	return strings.Join(words, " ")
}

// wasDelivered reports whether the previous leader's description shows that it was done with an event.
func wasDelivered(description string, event position) bool {
	var read position
	first, undelivered, _ := strings.Cut(description, " ")
	_, err := fmt.Sscanf(first, "%d.%d", &read.index, &read.n)
	return err == nil && !event.after(read) && !slices.Contains(strings.Fields(undelivered), event.String())
}
