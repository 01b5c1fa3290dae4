package httpapi

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// notFoundHints maps each kind of resource to a hint on how to list it, for "not found" errors.
var notFoundHints = map[string]string{
	"app":        "starling app list (GET /v1/apps) shows the apps; starling app apply creates one",
	"artifact":   "starling artifact list (GET /v1/artifacts) shows the artifacts",
	"cell":       "starling cell list shows the cells of the queried region",
	"chunk":      "starling artifact inspect DIGEST --json shows the chunks of an artifact",
	"deployment": "starling status --all (GET /v1/deployments) shows the deployments",
	"goal":       "an app has a goal once it is deployed: starling history APP shows whether it was",
	"hook":       "starling status ID shows a deployment's hooks",
	"join token": "starling node token list shows the join tokens",
	"log":        "starling app quota show APP shows how many logs are kept",
	"machine":    "starling node list (GET /v1/nodes) shows the machines of the queried region",
	"manifest":   "starling artifact list (GET /v1/artifacts) shows the artifacts",
	"member":     "starling node list (GET /v1/nodes) shows the members of the queried region",
	"node":       "starling node list (GET /v1/nodes) shows the nodes of the queried region",
	"region":     "starling region list (GET /v1/regions) shows the regions",
	"release":    "starling app releases APP shows the retained releases",
	"secret":     "starling secret list APP shows an app's secrets",
	"server":     "starling operator raft list-peers shows the servers",
	"sink":       "starling notify list shows the sinks of the queried region",
	"token":      "starling acl token list shows the tokens",
	"webhook":    "starling webhook list shows the webhooks of the queried region",
}

var (
	quotedNameRE = regexp.MustCompile(`"(\\.|[^"\\])*"`)
	thingRE      = regexp.MustCompile(`\b(no )?(` + strings.Join(slices.Sorted(maps.Keys(notFoundHints)), "|") + `)\b`)
)

// hintOfMissing returns the hint for an ErrNotFound message. It uses the resource kind that follows "no", or else the
// first one mentioned. The route does not determine the kind: a deployment route may fail on a missing machine.
// Errors from other processes retain only their text.
func hintOfMissing(text string) string {
	hint := ""
	for _, m := range thingRE.FindAllStringSubmatch(quotedNameRE.ReplaceAllString(text, ""), -1) {
		if hint == "" || m[1] != "" {
			hint = notFoundHints[m[2]]
		}
	}
	return hint
}
