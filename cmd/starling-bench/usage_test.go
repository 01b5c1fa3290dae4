package main

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/starlingdeploy/starling/cmd/cmdline"
)

func TestNoWordIsIgnored(t *testing.T) {
	root := newRoot(newMeter(os.Stderr))
	root.InitDefaultCompletionCmd()
	cmdline.Walk(root, func(c *cobra.Command) {
		if c.DisableFlagParsing { // it takes a command line of another program
			return
		}
		path := strings.Fields(c.CommandPath())[1:]
		if _, err := do(t, append(path, "one", "two", "three")...); !isUsage(err) {
			t.Errorf("%s with three words more: %v", c.CommandPath(), err)
		}
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			if _, err := do(t, append(path, "--"+f.Name+"=1d", "--help")...); err != nil {
				t.Errorf("%s: %v", c.CommandPath(), err)
			}
		})
	})
}

func TestResultsFromStandardInput(t *testing.T) {
	const file = "testdata/swarm.json"
	want, err := do(t, "compare", "--json", file, file)
	if err != nil {
		t.Fatal(err)
	}
	defer func(was *os.File) { os.Stdin = was }(os.Stdin)
	if os.Stdin, err = os.Open(file); err != nil {
		t.Fatal(err)
	}
	defer os.Stdin.Close()
	if got, err := do(t, "compare", "--json", "-", "-"); err != nil || got != want {
		t.Errorf("%v: %s", err, got)
	}
}
