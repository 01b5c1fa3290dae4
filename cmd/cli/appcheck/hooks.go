package appcheck

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/config/hookenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var (
	// workerVariableRE matches the variables that Starling sets in worker/hook.go, and machineVariableRE those that only agents set.
	workerVariableRE  = regexp.MustCompile(`^STARLING_(APP|DEPLOYMENT|REGION|SHA|ARTIFACT|ROLLBACK_OF|HOOK(_ATTEMPT|_KEY|_TOKEN)?)$`)
	machineVariableRE = regexp.MustCompile(`^(PORT(_\w+)?|STARLING_(NODE|ZONE|RACK|TAG_\w+|GENERATION|PROCESS|COPY|BIN|(APP|DATA|SECRETS)_DIR))$`)

	localURLRE  = regexp.MustCompile(`(://|@)(localhost|127\.0\.0\.1|\[::1\])([:/?]|$)`)
	hostAliasRE = regexp.MustCompile(`(?i)(^|[^\w.-]|:-)host\.docker\.internal\.?([^\w.-]|$)`) // ":-" as in ${HOST:-name}
)

// hook is one command of a region or deployment hook, in one region.
type hook struct {
	spec      *subject
	run       starling.HookRun
	env       map[string]string // of its own block
	inherited map[string]string // from the app, unless env overrides it
	secrets   []string
}

// hookRuns returns the runs of a scope's hooks. If the regions are unknown, the home represents them.
func (s *subject) hookRuns(scope starling.HookScope) (runs []*hook) {
	regions := s.regions
	if scope == starling.HookDeployment || len(regions) == 0 {
		regions = []string{s.home}
	}
	for _, region := range regions {
		for _, post := range []bool{false, true} {
			run := starling.HookRun{Scope: scope, Post: post, Region: region}
			if len(run.Command(&s.Hooks)) == 0 {
				continue
			}
			h := &hook{spec: s, run: run, env: run.Of(&s.Hooks).Env, inherited: map[string]string{}, secrets: hookenv.Secrets(s.DeploySpec, &run)}
			for _, block := range s.envBlocks() {
				if hookenv.Matches(block, region) {
					maps.Copy(h.inherited, block.Env)
				}
			}
			maps.DeleteFunc(h.inherited, func(name, _ string) bool { return has(h.env, name) })
			runs = append(runs, h)
		}
	}
	return runs
}

func (h *hook) hasSecret(name string) bool { return slices.Contains(h.secrets, name) }

func (h *hook) sets(name string) bool { return has(h.env, name) || h.hasSecret(name) }

func (h *hook) gets(name string) bool {
	return h.sets(name) || has(h.inherited, name) || workerVariableRE.MatchString(name)
}

// coveredByPlan reports whether the plan has its own warning for references to a variable.
func (h *hook) coveredByPlan(name string) bool { return h.spec.planned && name == "STARLING_DATA_DIR" }

func missingSecrets(h *hook) []string {
	return slices.DeleteFunc(slices.Clone(h.spec.Secrets), h.sets)
}

func missingSecretFiles(h *hook) []string {
	return slices.DeleteFunc(slices.Clone(h.spec.SecretFiles), h.sets)
}

func missingMachineVariables(h *hook) (names []string) {
	for _, block := range h.spec.EnvFor {
		if hookenv.Matches(block, h.run.Region) {
			continue
		}
		elsewhere := (&starling.DeploySpec{Targets: block.Targets}).ExcludesRegion(h.run.Region)
		names = append(names, keysWhere(block.Env, func(name, _ string) bool {
			if elsewhere {
				return h.run.Scope == starling.HookDeployment && !h.gets(name)
			}
			return !h.sets(name)
		})...)
	}
	return names
}

func missingProcessVariables(h *hook) (names []string) {
	for _, p := range h.spec.Processes {
		names = slices.AppendSeq(names, maps.Keys(p.Env))
	}
	return slices.DeleteFunc(names, h.gets)
}

func machineReferences(h *hook) []string {
	texts := slices.AppendSeq(slices.Clone(h.run.Command(&h.spec.Hooks)), maps.Values(h.env))
	return slices.DeleteFunc(references(texts...), func(name string) bool {
		return !machineVariableRE.MatchString(name) || h.gets(name) || h.coveredByPlan(name)
	})
}

func unexpandedAppVariables(h *hook) []string {
	return keysWhere(h.inherited, func(name, value string) bool {
		if value == "$PORT" { // another name for the port, and hooks do not listen
			return false
		}
		return slices.ContainsFunc(references(value), func(ref string) bool {
			// The app's values are expanded before the hook's env is added.
			ofApp := ref != name && (has(h.inherited, ref) || has(h.spec.Env, ref))
			ofWorker := ref == "PATH" || workerVariableRE.MatchString(ref) || h.hasSecret(ref)
			maybeOfImage := h.spec.Container != nil && !machineVariableRE.MatchString(ref)
			return !ofApp && !ofWorker && !maybeOfImage && !h.coveredByPlan(ref)
		})
	})
}

func unexpandedHookVariables(h *hook) []string {
	return keysWhere(h.env, func(_, value string) bool {
		refs := references(value)
		return slices.ContainsFunc(refs, h.gets) && !slices.ContainsFunc(refs, h.hasSecret)
	})
}

func replacedHookVariables(h *hook) []string {
	return keysWhere(h.env, func(name, _ string) bool { return workerVariableRE.MatchString(name) })
}

// localAddresses ignores HOST, which is usually the address to listen on.
func localAddresses(h *hook) []string {
	return keysWhere(h.inherited, func(name, value string) bool {
		namesServer := name != "HOST" && strings.HasSuffix(name, "HOST")
		return localURLRE.MatchString(value) || namesServer && localURLRE.MatchString("@"+value)
	})
}

// hostAliasUses also examines the hook's own settings. There, localhost may mean the worker, but the alias does not resolve.
func hostAliasUses(h *hook) []string {
	uses := func(_, value string) bool { return hostAliasRE.MatchString(value) }
	inCommand := slices.ContainsFunc(h.run.Command(&h.spec.Hooks), hostAliasRE.MatchString)
	return slices.Concat(keysWhere(h.inherited, uses), keysWhere(h.env, uses), when(inCommand, "its command"))
}

func volumePaths(h *hook) []string {
	c := h.spec.Container
	if c == nil {
		return nil
	}
	mounts := slices.AppendSeq(when(c.DataDir != "", c.DataDir), maps.Values(c.Volumes))
	return keysWhere(h.inherited, func(_, value string) bool {
		if _, rest, isURL := strings.Cut(value, ":"); isURL { // as in file:/data/db and sqlite:////data/db
			value = strings.TrimPrefix(rest, "//")
		}
		value = strings.Replace(value, "//", "/", 1)
		return slices.ContainsFunc(mounts, func(mount string) bool { return strings.HasPrefix(value+"/", mount+"/") })
	})
}
