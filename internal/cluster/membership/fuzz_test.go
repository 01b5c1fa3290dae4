package membership

import (
	"reflect"
	"testing"

	"github.com/hashicorp/serf/serf"
)

// FuzzGossip is what Serf hands over of another member: a tag, and an event.
func FuzzGossip(f *testing.F) {
	f.Add(tagRoles, "sc")
	f.Add(prefixFree+"role", "17")
	f.Fuzz(func(t *testing.T, tag, value string) {
		m := &serf.Member{Name: "m1", Tags: map[string]string{tagCluster: "prod", tagRegion: "us"}}
		m.Tags[tag] = value
		n := decodeNode(m)
		if err := (gate{"prod", "us", "", func(*serf.Member) {}}).NotifyMerge([]*serf.Member{m}); err == nil && n.Region != "us" {
			t.Errorf("%+v is let in", n)
		}
		if tags, err := encodeTags("prod", "", &n, nil); err == nil && !reflect.DeepEqual(n, decodeNode(&serf.Member{Name: m.Name, Tags: tags})) {
			t.Errorf("%+v is announced as %v", n, tags)
		}
		p := &Pool{news: news{heard: 5}}
		if p.hear(serf.UserEvent{Name: newsEvent, Payload: []byte(value)}); p.news.heard < 5 {
			t.Errorf("the news went back to %d", p.news.heard)
		}
	})
}
