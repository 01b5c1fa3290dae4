package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/internal/config/hclfile"
	"github.com/starlingdeploy/starling/pkg/starling"
)

type ruleBlock struct {
	Name    string            `hcl:"name,label"`
	Groups  []string          `hcl:"groups,optional"`
	People  []string          `hcl:"people,optional"`
	Role    starling.ACLRole  `hcl:"role,optional"`
	Acts    []starling.Act    `hcl:"acts,optional"`
	Apps    []string          `hcl:"apps,optional"`
	Labels  map[string]string `hcl:"labels,optional"`
	Regions []string          `hcl:"regions,optional"`

	MachineTags map[string]string `hcl:"machine_tags,optional"`
	Private     bool              `hcl:"private,optional"`
}

// parseRulesFile parses access rules. Errors include name and the line number.
func parseRulesFile(name string, src []byte) ([]starling.Rule, error) {
	var file struct {
		Rules []ruleBlock `hcl:"rule,block"`
	}
	parsed, err := hclfile.Decode(name, src, &file)
	if err != nil {
		return nil, err
	}
	var rules []starling.Rule
	for _, b := range file.Rules {
		rules = append(rules, starling.Rule{
			Name: b.Name, Groups: b.Groups, People: b.People, Private: b.Private,
			Grant: starling.Grant{Role: b.Role, Acts: b.Acts, Apps: b.Apps, Labels: b.Labels, Regions: b.Regions, MachineTags: b.MachineTags},
		})
	}
	wrong, ok := errors.AsType[*starling.FieldError](starling.CheckRules(rules))
	if !ok {
		return rules, nil
	}
	for i := range rules {
		if field, ok := strings.CutPrefix(wrong.Field, fmt.Sprintf("rules[%d].", i)); ok {
			return nil, fmt.Errorf("%s: rule %q: %s: %s", parsed.Place(fmt.Sprintf("rule[%d].%s", i, field)), rules[i].Name, field, wrong.Problem)
		}
	}
	return nil, fmt.Errorf("%s: %w", name, wrong)
}
