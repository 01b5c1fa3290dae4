package objectstore

import (
	"net/http"
	"os"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// CheckCredentials reports whether access keys can be read. It uses no network.
func (c Config) CheckCredentials() error {
	location, _, err := c.parse()
	if err == nil && location.Scheme == "s3" && !c.InstanceRole {
		_, err = accessKeys{c.CredentialsFile}.Retrieve()
	}
	return err
}

// UsesEnvironment reports whether access keys come from environment variables.
func (c Config) UsesEnvironment() bool {
	return c.Directory() == "" && c.CredentialsFile == "" && !c.InstanceRole
}

func (c Config) credentialsSource() string {
	switch {
	case c.InstanceRole:
		return "the instance role"
	case c.UsesEnvironment():
		return "this command's AWS_ variables"
	}
	return "the default profile of " + c.CredentialsFile
}

// credentials returns exactly one source. The library's chains would fall back to the instance metadata service.
func (c Config) credentials() *credentials.Credentials {
	if c.InstanceRole {
		direct := &http.Transport{DisableKeepAlives: true} // a proxy would answer with its own role
		return credentials.New(&credentials.IAM{Client: &http.Client{Transport: direct, Timeout: requestWithin}})
	}
	return credentials.New(accessKeys{c.CredentialsFile})
}

// accessKeys reads keys from a file or, without one, from the environment. It does so for each request, so rotated keys
// need no reload. The library's file reader is not used, because it can run commands and quotes lines in its errors.
type accessKeys struct{ file string }

func (accessKeys) IsExpired() bool { return true }

func (k accessKeys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return k.Retrieve()
}

func (k accessKeys) Retrieve() (credentials.Value, error) {
	const field = "object_store.credentials_file"
	lookup, problem := os.Getenv, "is not set, and the environment lacks AWS_ACCESS_KEY_ID or AWS_SECRET_ACCESS_KEY"
	if k.file != "" {
		text, err := input.ReadFile(k.file)
		if err != nil {
			return credentials.Value{}, starling.Invalidf(field, "%v", err)
		}
		values := defaultProfile(string(text))
		lookup, problem = func(name string) string { return values[name] }, k.file+" lacks aws_access_key_id or aws_secret_access_key in its default profile"
	}
	v := credentials.Value{
		AccessKeyID: lookup("AWS_ACCESS_KEY_ID"), SecretAccessKey: lookup("AWS_SECRET_ACCESS_KEY"), SessionToken: lookup("AWS_SESSION_TOKEN"),
		SignerType: credentials.SignatureV4,
	}
	if v.AccessKeyID == "" || v.SecretAccessKey == "" {
		return credentials.Value{}, starling.Invalidf(field, "%s", problem)
	}
	return v, nil
}

// defaultProfile returns the settings before any section and those in [default], with names in upper case.
func defaultProfile(text string) map[string]string {
	values, selected := map[string]string{}, true
	for line := range strings.Lines(text) {
		if line = input.Word(line); strings.HasPrefix(line, "[") {
			section, _, _ := strings.Cut(line[1:], "]")
			selected = input.Word(section) == "default"
		} else if name, value, ok := strings.Cut(line, "="); ok && selected {
			values[strings.ToUpper(input.Word(name))] = profileValue(value)
		}
	}
	return values
}

var quotedValueRE = regexp.MustCompile(`^(?:"([^"]*)"|'([^']*)')[\s\pZ]*(?:[#;]|$)`)

// profileValue removes white space, quotes and a trailing comment. A key may itself start with # or contain it.
func profileValue(text string) string {
	text = input.Word(text)
	if m := quotedValueRE.FindStringSubmatch(text); m != nil {
		return input.Word(m[1] + m[2])
	}
	return strings.Trim(input.Word(input.CutComment(text, "#;")), `"'`)
}
