package applycmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// maskedSource begins a source.git whose credentials are not in the file. Servers keep the stored ones for such a URL.
const maskedSource = "https://" + starling.Mask + "@"

// GitCredentialsAdvice says how to store the credentials of a private repository.
const GitCredentialsAdvice = "pipe USER:TOKEN into `starling app apply FILE --git-credentials -`"

const (
	credentialsCheckTimeout = 3 * time.Second // for all apps of a file
	// absentRef exists in no repository, so a query for it authenticates but fetches nothing.
	absentRef = "refs/starling/credentials-check"
)

// readGitCredentials reads USER:TOKEN or TOKEN. Its errors never quote the content.
func readGitCredentials(stdin io.Reader, file string) (*url.Userinfo, error) {
	text, err := fileio.Read(stdin, file)
	if wrong, ok := errors.AsType[*input.Error](err); ok {
		return nil, fmt.Errorf("the file %s: %s", wrong.Problem, wrong.Hint)
	} else if err != nil { // the error would repeat a token that was given in place of the name
		return nil, errors.New("cannot read the file: pass the name of a text file, or - for standard input")
	}
	line := input.Credential(string(text))
	user, token, paired := strings.Cut(line, ":")
	switch {
	case user == "", paired && token == "", strings.Contains(line, "\n"), strings.HasPrefix(token, "//"):
		return nil, errors.New("expected one line with USER:TOKEN or TOKEN")
	case paired:
		return url.UserPassword(user, token), nil
	}
	return url.User(user), nil
}

// useGitCredentials gives the apps of a file the credentials that --git-credentials names.
func useGitCredentials(cmd *cobra.Command, apps []starling.App, appFile, credentialsFile string) error {
	credentials, err := readGitCredentials(cmdline.Stdin(cmd), credentialsFile)
	if err != nil {
		return err
	}
	masked, err := maskSourceInFile(apps, appFile)
	if err != nil {
		return err
	}
	if masked != "" {
		console.Note(cmd, "%s: changed source.git to %s, so that applying the file keeps the credentials. Commit this change.", appFile, masked)
	}
	return insertGitCredentials(apps, credentials)
}

// maskSourceInFile adds the mask to the apps and their file, if they have one HTTPS repository that is written without credentials.
// It returns the new URL, or "" if it has changed nothing.
func maskSourceInFile(apps []starling.App, file string) (string, error) {
	sources := view.Distinct(apps, func(a starling.App) string { return a.Source.Git })
	if file == fileio.Stdio || len(sources) != 1 || !strings.HasPrefix(sources[0], "https://") || strings.ContainsAny(sources[0], "@?") {
		return "", nil
	}
	info, err := os.Lstat(file)
	if err != nil || !info.Mode().IsRegular() {
		return "", err
	}
	text, err := os.ReadFile(file)
	setting := regexp.MustCompile(`(\bgit\s*=\s*")https://(` + regexp.QuoteMeta(strings.TrimPrefix(sources[0], "https://")) + `")`)
	if err != nil || !setting.Match(text) {
		return "", err
	}
	masked := strings.Replace(sources[0], "https://", maskedSource, 1)
	for i := range apps {
		apps[i].Source.Git = masked
	}
	text = setting.ReplaceAll(text, []byte("${1}"+maskedSource+"${2}"))
	if err := fileio.Replace(file, info.Mode(), fileio.CopyFrom(bytes.NewReader(text))); err != nil {
		return "", err
	}
	return masked, restoreOwner(file, info)
}

// insertGitCredentials replaces the mask in each app's source.git.
func insertGitCredentials(apps []starling.App, credentials *url.Userinfo) error {
	hosts := map[string]bool{}
	for i := range apps {
		if repository, ok := strings.CutPrefix(apps[i].Source.Git, maskedSource); ok {
			host, _, _ := strings.Cut(repository, "/")
			hosts[host] = true
			apps[i].Source.Git = "https://" + credentials.String() + "@" + repository
		}
	}
	switch len(hosts) {
	case 0:
		return fmt.Errorf("source.git must begin with %s, so that applying the file later keeps the credentials", maskedSource)
	case 1:
		return nil
	}
	return errors.New("the apps use different git hosts, which would all receive these credentials: put them into separate files")
}

// tryGitCredentials has a worker read each repository of the applied apps with its stored credentials, and returns warnings.
func tryGitCredentials(ctx context.Context, api *client.Client, apps []*starling.App) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, credentialsCheckTimeout)
	defer cancel()
	tried := map[string]bool{}
	for _, app := range apps {
		if app.Build == nil || tried[app.Source.Git] {
			continue
		}
		tried[app.Source.Git] = true
		_, err := api.Repository(ctx, app.Name, absentRef)
		if refusal, ok := errors.AsType[*client.Error](err); ok {
			// A worker looks for the ref only after the host has listed the branches.
			if !strings.Contains(refusal.Detail, absentRef) {
				warnings = append(warnings, "app "+app.Name+": cannot verify its git credentials: "+strings.TrimPrefix(refusal.Detail, starling.ErrConflict.Error()+": "))
			}
		} else if err != nil {
			return append(warnings, fmt.Sprintf("the check of the git credentials stopped at app %s: no response within %s", app.Name, credentialsCheckTimeout))
		}
	}
	return warnings
}

// explainMissingCredentials adds a hint if a server refused an app because it has no credentials for the masked source.git.
func explainMissingCredentials(app *starling.App, err error) error {
	if e, ok := errors.AsType[*client.Error](err); ok && e.Field == "source.git" && strings.HasPrefix(app.Source.Git, maskedSource) {
		if strings.Contains(e.Detail, "masked secret") {
			e.Detail = "source.git: no credentials are stored for this repository"
		}
		e.Hint = GitCredentialsAdvice
	}
	return err
}

// sourceWarnings warns if an app loses its credentials, or gets another repository.
// init names apps after their directories, so two projects can collide.
func sourceWarnings(app string, changes []starling.FieldChange) []string {
	bare := strings.NewReplacer(maskedSource, "https://").Replace
	for _, c := range changes {
		switch {
		case c.Field != "source.git", c.Old == "", c.New == "":
		case bare(c.Old) != bare(c.New):
			return []string{"app " + app + " had another repository. The next deployment replaces it, and gets its data and secrets. " +
				"If this is a different app, rename it in this file, and apply the earlier file again"}
		case c.Old != c.New && bare(c.Old) == c.New:
			return []string{"app " + app + " no longer has credentials for its repository. If workers need them, " + GitCredentialsAdvice}
		}
	}
	return nil
}
