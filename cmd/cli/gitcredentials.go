package cli

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/input"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// maskedSource begins a source.git whose credentials are not in the file. Servers keep the stored ones for such a URL.
const maskedSource = "https://" + starling.Mask + "@"

// readGitCredentials reads USER:TOKEN or TOKEN. Its errors never quote the content.
func readGitCredentials(stdin io.Reader, file string) (*url.Userinfo, error) {
	text, err := readInput(stdin, file)
	if err != nil { // the error would repeat a token that was given in place of the name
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

// insertGitCredentials replaces the mask in each app's source.git with the credentials in a file.
func insertGitCredentials(apps []starling.App, stdin io.Reader, file string) error {
	credentials, err := readGitCredentials(stdin, file)
	if err != nil {
		return err
	}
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

// explainMissingCredentials adds a hint if a server refused an app because it has no credentials for the masked source.git.
func explainMissingCredentials(app *starling.App, err error) error {
	if e, ok := errors.AsType[*client.Error](err); ok && e.Field == "source.git" && strings.HasPrefix(app.Source.Git, maskedSource) {
		if strings.Contains(e.Detail, "masked secret") {
			e.Detail = "source.git: no credentials are stored for this repository"
		}
		e.Hint = "pass USER:TOKEN on standard input to `starling app apply FILE --git-credentials -`"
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
			return []string{"app " + app + " no longer has credentials for its repository. If workers need them, " + gitCredentialsAdvice}
		}
	}
	return nil
}

const gitCredentialsAdvice = "begin source.git with " + maskedSource + " and apply the file once with --git-credentials"
