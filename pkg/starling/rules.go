package starling

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// Act is a permission that a rule or token can grant.
type Act string

// Values of Act.
const (
	ActRead          Act = "read"        // for the whole cluster; implied by every grant, unless that is OnlyRoutes
	ActReadRoutes    Act = "read-routes" // read the host names and addresses of apps, private ones too; only for tokens
	ActInspect       Act = "inspect"     // read a private app; see Rule.Private
	ActListSecrets   Act = "list-secrets"
	ActDeploy        Act = "deploy"
	ActChangeSpec    Act = "change-spec"
	ActChangeTargets Act = "change-targets"
	ActRun           Act = "run"
	ActApprove       Act = "approve"
	ActOperate       Act = "operate"
	ActEmergency     Act = "emergency"
)

// Role returns the lowest role that includes a, or "" if a is unknown.
func (a Act) Role() ACLRole {
	switch a {
	case ActRead, ActReadRoutes, ActInspect, ActListSecrets:
		return ACLViewer
	case ActDeploy, ActChangeSpec, ActChangeTargets, ActRun:
		return ACLDeployer
	case ActApprove:
		return ACLApprover
	case ActOperate, ActEmergency:
		return ACLOperator
	}
	return ""
}

// Check rejects an unknown act.
func (a Act) Check(field string) error {
	if a.Role() == "" {
		return Invalidf(field, "%.40q: use read, read-routes, inspect, list-secrets, deploy, change-spec, change-targets, run, approve, operate or emergency", a)
	}
	return nil
}

// ACLNarrowed replaces the role of a token that has a Grant. It is not a valid role, so releases that do not support
// grants reject the token.
const ACLNarrowed ACLRole = "narrowed"

// Bounds of rules and labels, and the default lifetime of a narrowed token.
const (
	MaxRules        = 2000
	MaxRuleItems    = 100 // of each list
	MaxLabels       = 32
	maxSubjectBytes = 256
	DefaultTokenTTL = 90 * 24 * time.Hour
)

// Grant allows acts on apps in regions. An omitted field imposes no restriction.
type Grant struct {
	Role    ACLRole           `json:"role,omitempty" doc:"Grants all of the role's permissions, unless acts is set"`
	Acts    []Act             `json:"acts,omitempty"`
	Apps    []string          `json:"apps,omitempty" doc:"App names; * matches any text"`
	Labels  map[string]string `json:"labels,omitempty" doc:"Only match apps that have all of these labels"`
	Regions []string          `json:"regions,omitempty" doc:"Only match apps whose targets are restricted to these regions"`

	MachineTags map[string]string `json:"machine_tags,omitempty" doc:"Only match apps whose targets require each of these tags with the given value"`
}

// Selects reports whether an app has the name and labels that g requires.
func (g *Grant) Selects(app string, labels map[string]string) bool {
	for k, v := range g.Labels {
		if labels[k] != v {
			return false
		}
	}
	return len(g.Apps) == 0 || app != "" && slices.ContainsFunc(g.Apps, func(pattern string) bool {
		ok, err := path.Match(pattern, app)
		return ok && err == nil
	})
}

// Whole reports whether g grants a role without restrictions.
func (g *Grant) Whole() bool {
	return len(g.Acts)+len(g.Apps)+len(g.Labels)+len(g.Regions)+len(g.MachineTags) == 0
}

// OnlyRoutes reports whether g, which may be nil, is that of an ingress: it allows nothing but to read routes.
// Such a token does not expire by default, because an ingress cannot renew it, and would keep outdated routes.
func (g *Grant) OnlyRoutes() bool {
	return g != nil && len(g.Acts) > 0 && !slices.ContainsFunc(g.Acts, func(a Act) bool { return a != ActReadRoutes })
}

func (g *Grant) String() string {
	text := "the role " + string(g.Role)
	if len(g.Acts) > 0 {
		text = strings.ReplaceAll(strings.Trim(fmt.Sprint(g.Acts), "[]"), " ", ", ")
	}
	if len(g.Apps)+len(g.Labels) > 0 {
		text += " on " + cmp.Or(strings.Join(g.Apps, ", "), "apps")
	}
	for _, k := range slices.Sorted(maps.Keys(g.Labels)) {
		text += " with " + k + "=" + g.Labels[k]
	}
	if len(g.Regions) > 0 {
		text += " in " + strings.Join(g.Regions, ", ")
	}
	var terms []string
	for _, k := range slices.Sorted(maps.Keys(g.MachineTags)) {
		terms = append(terms, k+" == "+g.MachineTags[k])
	}
	if len(terms) > 0 {
		text += " if the targets require " + strings.Join(terms, " and ")
	}
	return text
}

// Check validates the grant. at is the prefix for field names in errors.
func (g *Grant) Check(at string) error {
	switch {
	case g.Role == "" && len(g.Acts) == 0:
		return Invalidf(at+"acts", "is missing: specify acts or a role")
	case g.Role != "" && !g.Role.Valid():
		return Invalidf(at+"role", "%.40q: use viewer, deployer, approver or operator", g.Role)
	case g.Labels != nil && len(g.Labels) == 0:
		return Invalidf(at+"labels", "is empty: add at least one entry, or leave it out")
	case g.MachineTags != nil && len(g.MachineTags) == 0:
		return Invalidf(at+"machine_tags", "is empty: add at least one entry, or leave it out")
	}
	return cmp.Or(
		checkItems(at+"acts", g.Acts, func(field string, a Act) error {
			if err := a.Check(field); err != nil || g.Role == "" || g.Role.Allows(a.Role()) {
				return err
			}
			return Invalidf(field, "%s is not permitted for role %s: use %s", a, g.Role, a.Role())
		}),
		checkItems(at+"apps", g.Apps, func(field, s string) error {
			if !nameRE().MatchString(strings.ReplaceAll(s, "*", "x")) {
				return Invalidf(field, "%.80q: want an app name, with * as a wildcard", s)
			}
			return nil
		}),
		checkLabels(at+"labels", g.Labels),
		checkLabels(at+"machine_tags", g.MachineTags),
		checkItems(at+"regions", g.Regions, CheckName))
}

// checkItems validates a list and its items. It rejects an empty, non-nil list, which reads as "none" but would match
// everything.
func checkItems[T any](field string, items []T, check func(string, T) error) error {
	if items != nil && len(items) == 0 || len(items) > MaxRuleItems {
		return Invalidf(field, "has %d entries: list 1 to %d, or leave it out", len(items), MaxRuleItems)
	}
	for _, item := range items {
		if err := check(field, item); err != nil {
			return err
		}
	}
	return nil
}

func checkSubject(field, s string) error {
	if s == "" || textWithin(s, maxSubjectBytes) != s {
		return Invalidf(field, "%.80q: want 1 to %d bytes of plain text", s, maxSubjectBytes)
	}
	return nil
}

var appLabelRE = lazyregexp.New(`^[A-Za-z0-9_./-]{1,63}$`)

func checkLabels(field string, labels map[string]string) error {
	if len(labels) > MaxLabels {
		return Invalidf(field, "%d labels exceed the limit of %d", len(labels), MaxLabels)
	}
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		if !appLabelRE().MatchString(k) || !appLabelRE().MatchString(labels[k]) {
			return Invalidf(field, "%.80q = %.80q: use 1 to 63 letters, digits and _./- for each", k, labels[k])
		}
	}
	return nil
}

// Rule gives a grant to people, who are matched by exact name or group.
type Rule struct {
	Name   string   `json:"name"`
	Groups []string `json:"groups,omitempty"`
	People []string `json:"people,omitempty"`
	Grant

	Private bool `json:"private,omitempty" doc:"Reading the apps that this rule selects requires the inspect permission, which this rule grants"`
}

// CheckRules validates rules and returns the first error. For an invalid rule, the error's field begins with rules[N].
func CheckRules(rules []Rule) error {
	if len(rules) > MaxRules {
		return Invalidf("rules", "%d rules exceed the limit of %d: select apps by label", len(rules), MaxRules)
	}
	seen := map[string]bool{}
	for i, r := range rules {
		at := fmt.Sprintf("rules[%d].", i)
		switch {
		case seen[r.Name]:
			return Invalidf(at+"name", "rule %s already exists: choose another name", r.Name)
		case len(r.Groups)+len(r.People) == 0:
			return Invalidf(at+"groups", "is missing: specify groups or people")
		case slices.Contains(r.Acts, ActReadRoutes):
			return Invalidf(at+"acts", "%s is only for tokens: use read", ActReadRoutes)
		case r.Private && len(r.Apps)+len(r.Labels) == 0:
			return Invalidf(at+"private", "needs apps or labels; use apps = [\"*\"] to make all apps private")
		}
		seen[r.Name] = true
		if err := cmp.Or(CheckName(at+"name", r.Name), checkItems(at+"groups", r.Groups, checkSubject), checkItems(at+"people", r.People, checkSubject), r.Check(at)); err != nil {
			return err
		}
	}
	return nil
}

// RuleSet holds all access rules of a cluster. Each region keeps the latest set that it has received.
type RuleSet struct {
	RulesStamp
	Revision uint64 `json:"revision"` // 0: none were ever applied
	By       string `json:"by,omitempty"`
	Rules    []Rule `json:"rules"`
}

// RulesStamp says when and where rules were applied: always later than those that they replaced.
type RulesStamp struct {
	At     time.Time `json:"at,omitzero"`
	Region string    `json:"region,omitempty"`
}

// After reports whether s replaces o.
func (s RulesStamp) After(o RulesStamp) bool {
	return cmp.Or(s.At.Compare(o.At), cmp.Compare(s.Region, o.Region)) > 0
}

// RulesOffer announces a region's current rules to another region.
type RulesOffer struct {
	RulesStamp
	Index uint64   `json:"index"`         // the log index since which the region has these rules
	Set   *RuleSet `json:"set,omitempty"` // sent if the caller asks from an earlier index; Index is at least 1
}

// Verdict is an authorization decision with its reason.
type Verdict struct {
	Who     string `json:"who"`
	Allowed bool   `json:"allowed"`
	Why     string `json:"why"`
}

// RightsQuery asks who has a permission.
type RightsQuery struct {
	Act        Act     `json:"act"`
	App        string  `json:"app,omitempty"`
	Deployment string  `json:"deployment,omitempty" doc:"Deployment to check instead of an app"`
	Region     string  `json:"region,omitempty" doc:"Region whose machines and servers to check instead of an app"`
	Person     *Person `json:"person,omitempty" doc:"Person whose permissions to check instead of the caller's"`
	Token      string  `json:"token,omitempty" doc:"ID of a token whose permissions to check instead of the caller's; operators only"`
}

// RightsAnswer holds the decision for the subject of a RightsQuery, and lists everyone who has the permission.
type RightsAnswer struct {
	Verdict
	Holders []Verdict `json:"holders" doc:"Groups and people that have the permission; includes tokens if the caller is an operator"`
}
