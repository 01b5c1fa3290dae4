package cli

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/packaging"
)

// version is set by Main.
var version string

// programVersion returns the version set by the linker, or else the module version that `go install` records.
func programVersion() string {
	if version != "" {
		return version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return packaging.DevelopmentVersion()
	}
	return moduleVersion(info.Main.Version)
}

// moduleVersion keeps a release's version, and replaces the pseudo-version of an untagged commit.
func moduleVersion(recorded string) string {
	if recorded == "" || recorded == "(devel)" {
		return packaging.DevelopmentVersion()
	}
	if m := regexp.MustCompile(`\d{14}-(\w{8})\w{4}(.*)`).FindStringSubmatch(recorded); m != nil {
		return packaging.DevelopmentVersion() + ".g" + m[1] + m[2]
	}
	return recorded
}

func versionCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use: "version", Short: "Print this program's version", Args: command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if asJSON {
				return console.PrintJSON(cmd.OutOrStdout(), map[string]string{"version": programVersion(), "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH})
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "starling version", programVersion())
			return err
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON, with the system and the Go that it was built for and with")
	return c
}
