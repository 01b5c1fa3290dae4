package accesscmd

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/config/hclfile"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func rulesCommand() *cobra.Command {
	return command.Group("rules", "Manage the permissions of groups and people", rulesApplyCommand(),
		command.API("list", "List the active rules", command.ExactArgs(0),
			func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
				set, err := c.Rules(cmd.Context())
				if err != nil {
					return err
				}
				return a.Show(cmd, set, "RULE\tFOR\tALLOWS", func(row func(...any)) {
					for _, r := range set.Rules {
						row(r.Name, subjectsOf(r), r.String())
					}
				})
			}))
}

func subjectsOf(r starling.Rule) string {
	var all []string
	for _, g := range r.Groups {
		all = append(all, "group "+g)
	}
	return strings.Join(append(all, r.People...), ", ")
}

func rulesApplyCommand() *cobra.Command {
	var dry, none bool
	c := command.API("apply FILE", "Replace all rules with those in a file, in all regions", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			src, err := fileio.Read(cmdline.Stdin(cmd), args[0])
			if err != nil {
				return err
			}
			rules, err := fileio.UntilInterrupted(cmd.Context(), func() ([]starling.Rule, error) {
				return parseRulesFile(fileio.Name(args[0]), src)
			})
			if err != nil {
				return fileio.Invalid(err)
			}
			if len(rules) == 0 && !none {
				return exit.With(exit.Usage, fileio.Name(args[0])+": has no rule block: to remove all rules, pass --allow-empty")
			}
			set, err := c.Rules(cmd.Context())
			if err != nil {
				return err
			}
			changes := append(rulesNotIn("-", set.Rules, rules), rulesNotIn("+", rules, set.Rules)...)
			applied, end := !dry && len(changes) > 0, "nothing was changed"
			if applied {
				if set, err = c.ApplyRules(cmd.Context(), rules, &set.Revision); err != nil {
					return err
				}
				end = "applied"
			}
			if a.JSON {
				return console.PrintJSON(cmd.OutOrStdout(), map[string]any{"changes": changes, "applied": applied, "revision": set.Revision})
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: revision %d\n", strings.Join(append(changes, end), "\n"), set.Revision)
			return err
		})
	c.Flags().BoolVar(&dry, "dry-run", false, "only show what would change")
	c.Flags().BoolVar(&none, "allow-empty", false, "accept a file without rules, which removes all rules")
	return c
}

func rulesNotIn(sign string, rules, others []starling.Rule) []string {
	lines := []string{}
	for _, r := range rules {
		if !slices.ContainsFunc(others, func(o starling.Rule) bool { return o.Name == r.Name && reflect.DeepEqual(o, r) }) {
			lines = append(lines, fmt.Sprintf("%s %s: %s: %s", sign, r.Name, subjectsOf(r), r.String()))
		}
	}
	return lines
}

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
			Role: b.Role, Acts: b.Acts, Apps: b.Apps, Labels: b.Labels, Regions: b.Regions, MachineTags: b.MachineTags,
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
