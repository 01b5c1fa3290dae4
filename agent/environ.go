package agent

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/user"
	"strings"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// environmentOf returns what the processes of g's release see: the agent's PATH and its user's
// HOME, then base, the app's ports, what Starling says of the machine and the goal, and the variables of the app's file. With an error, as where
// one of those names another that is not set, comes all the rest.
func environmentOf(base map[string]string, node *starling.Node, g *starling.Goal, dir appDir, ports appPorts) (proc.Env, error) {
	env := make(proc.Env, len(base)+len(node.Tags)+12)
	env["PATH"] = cmp.Or(os.Getenv("PATH"), proc.UsualPath)
	env["HOME"] = homeOr(dir.data())
	maps.Copy(env, base)
	ports.variables(env)
	for k, v := range node.Tags {
		env["STARLING_TAG_"+envName(k)] = v
	}
	env["STARLING_APP"] = g.App
	env["STARLING_DEPLOYMENT"] = g.Deployment
	env["STARLING_SHA"] = g.SHA
	env["STARLING_NODE"] = node.Name
	env["STARLING_REGION"] = node.Region
	env["STARLING_ZONE"] = node.Zone
	env["STARLING_RACK"] = node.Rack
	env["STARLING_ARTIFACT"] = g.Artifact.String()
	env["STARLING_GENERATION"] = g.Generation.String()
	env[proc.EnvAppDir] = string(dir)
	env["STARLING_DATA_DIR"] = dir.data()
	return g.Deploy.Variables(node, env)
}

// homeOr returns the home of the agent's user, or other if there is none: users of services
// mostly have the name of one that does not exist.
func homeOr(other string) string {
	home := os.Getenv("HOME")
	if u, err := user.Current(); home == "" && err == nil {
		home = u.HomeDir
	}
	if st, err := os.Stat(home); err != nil || !st.IsDir() {
		return other
	}
	return home
}

// data is the folder that an app may write to for good. No release, rollback or tidying touches it.
func (d appDir) data() string { return d.join(dataName) }

// makeData makes the folder for the app's own data, for the agent's user alone. One that is there
// keeps the owner and mode that somebody may have given it.
func (d appDir) makeData() error {
	if err := makeDirs(string(d)); err != nil {
		return fmt.Errorf("create the app's data directory: %w", err)
	}
	if err := os.Mkdir(d.data(), 0o700); errors.Is(err, os.ErrExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("create the app's data directory: %w", err)
	}
	return fsutil.SyncDir(string(d))
}

// envName makes a tag's name fit for the name of a variable.
func envName(tag string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z':
			return r - 'a' + 'A'
		case r >= 'A' && r <= 'Z', r >= '0' && r <= '9':
			return r
		}
		return '_'
	}, tag)
}
