package dockerfile

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

// Flag returns the value of the first --name or --name=value.
func (in Instruction) Flag(name string) (value string, ok bool) {
	for _, flag := range in.Flags {
		if key, value, _ := strings.Cut(flag, "="); key == "--"+name {
			return value, true
		}
	}
	return "", false
}

// Mount has the options of a --mount flag. "type" is always set.
type Mount map[string]string

// Target returns where a step sees the mount, or "" for its default.
func (m Mount) Target() string { return cmp.Or(m["target"], m["dst"], m["destination"]) }

// mountOf returns nil for other flags.
func mountOf(flag string) Mount {
	options, ok := strings.CutPrefix(flag, "--mount=")
	if !ok {
		return nil
	}
	m := Mount{"type": "bind"}
	for option := range strings.SplitSeq(options, ",") {
		key, value, _ := strings.Cut(option, "=")
		m[strings.ToLower(key)] = value
	}
	m["type"] = strings.ToLower(m["type"])
	return m
}

// Mounts returns an instruction's mounts of one type.
func (in Instruction) Mounts(kind string) (mounts []Mount) {
	for _, flag := range in.Flags {
		if m := mountOf(flag); m["type"] == kind {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// sourceOf returns the stage or image that a flag reads from, or "".
func sourceOf(flag string) string {
	if from, ok := strings.CutPrefix(flag, "--from="); ok {
		return from
	}
	return mountOf(flag)["from"]
}

// FromStage reports whether a mount shows a stage, rather than the context or an image.
func (f *File) FromStage(m Mount) bool { return f.stage(m["from"]) != nil }

// Instructions returns the instructions of the used stages.
func (f *File) Instructions() (all []Instruction) {
	for _, s := range f.Used {
		all = append(all, s.Instructions...)
	}
	return all
}

// SecretIDs returns the sorted IDs of the used stages' secret mounts.
func (f *File) SecretIDs() (ids []string) {
	for _, in := range f.Instructions() {
		for _, m := range in.Mounts("secret") {
			ids = append(ids, cmp.Or(m["source"], m["src"], m["id"], path.Base(m.Target())))
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// SecretName returns the name in build.secrets that matches a mount's ID, such as NPM_TOKEN for npm-token.
func SecretName(id string) string {
	return strings.NewReplacer("-", "_", ".", "_").Replace(strings.ToUpper(strings.TrimPrefix(id, ".")))
}
