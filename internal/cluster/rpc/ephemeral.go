package rpc

import (
	"maps"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// tagEnrolled is the Unix time of an ephemeral machine's enrolment. It is only in tickets and in gossip.
const tagEnrolled = "enrolled"

// TicketTags returns the tags that a machine announces in its cell.
func TicketTags(m *starling.Machine) map[string]string {
	if !m.Ephemeral() {
		return m.Tags
	}
	tags := map[string]string{tagEnrolled: strconv.FormatInt(m.EnrolledAt.Unix(), 10)}
	maps.Copy(tags, m.Tags)
	return tags
}

// EnrolledAfter reports whether a member of a cell is an ephemeral machine that enrolled after a time.
func EnrolledAfter(n *starling.Node, t time.Time) bool {
	text, ok := n.Tags[tagEnrolled]
	if !ok {
		return false
	}
	at, err := strconv.ParseInt(text, 10, 64)
	return err == nil && at > t.Unix()
}
