package command

import (
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// ParseTags reads KEY=VALUE pairs.
func ParseTags(pairs []string) (map[string]string, error) {
	var tags map[string]string
	for _, p := range pairs {
		k, v, ok := strings.Cut(p, "=")
		if !ok || k == "" || v == "" {
			return nil, starling.Invalidf("--tag", "%q: want KEY=VALUE", p)
		}
		if have, twice := tags[k]; twice && have != v {
			return nil, starling.Invalidf("--tag", "%s has conflicting values %s and %s", k, have, v)
		}
		if tags == nil {
			tags = map[string]string{}
		}
		tags[k] = v
	}
	return tags, nil
}
