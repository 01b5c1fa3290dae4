package objectstore

import (
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Config locates a bucket. docs/agent-file.md describes the fields.
type Config struct {
	URL, Endpoint, Region string
	CredentialsFile       string
	InstanceRole          bool
}

// Check validates the fields without any I/O. Its errors do not quote URLs, which may contain passwords.
func (c Config) Check() error {
	_, _, err := c.parse()
	return err
}

// Open returns the bucket without contacting it. It takes ownership of transport.
func (c Config) Open(transport *http.Transport) (Bucket, error) {
	location, endpoint, err := c.parse()
	if err != nil {
		return nil, err
	}
	if location.Scheme == "file" {
		return newDirectory(path.Clean(location.Path)), nil
	}
	return newS3(c, location, endpoint, transport)
}

func (c Config) parse() (location, endpoint *url.URL, _ error) {
	location, ok := parseURL(c.URL)
	if ok && location.Scheme == "file" && location.Host == "" && path.IsAbs(location.Path) {
		if c != (Config{URL: c.URL}) {
			return nil, nil, starling.Invalidf("object_store.url", "a directory takes no endpoint, region or credentials")
		}
		return location, nil, nil
	}
	if !ok || location.Scheme != "s3" || location.Port() != "" || s3utils.CheckValidBucketName(location.Host) != nil {
		return nil, nil, starling.Invalidf("object_store.url", "want s3://BUCKET/PREFIX or file:///DIRECTORY, with a bucket name of 3 to 63 characters; put the host in endpoint and keys in credentials_file")
	}
	if prefix := strings.Trim(location.Path, "/"); prefix == "." || prefix != "" && !fs.ValidPath(prefix) {
		return nil, nil, starling.Invalidf("object_store.url", "the prefix has a part that is empty, . or ..")
	}
	if c.InstanceRole && c.CredentialsFile != "" {
		return nil, nil, starling.Invalidf("object_store.instance_role", "cannot be combined with credentials_file")
	}
	if c.Endpoint == "" {
		return location, &url.URL{Scheme: "https", Host: "s3.amazonaws.com"}, nil
	}
	endpoint, ok = parseURL(c.Endpoint)
	if !ok || endpoint.Host == "" || endpoint.Scheme != "http" && endpoint.Scheme != "https" || strings.Trim(endpoint.Path, "/") != "" {
		return nil, nil, starling.Invalidf("object_store.endpoint", "want a URL without a path or credentials, such as https://storage.googleapis.com")
	}
	return location, endpoint, nil
}

func parseURL(text string) (*url.URL, bool) {
	u, err := url.Parse(text)
	return u, err == nil && u.User == nil && u.RawQuery == "" && u.Fragment == ""
}
