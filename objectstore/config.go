package objectstore

import (
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Config locates a bucket. docs/agent-file.md describes the fields.
type Config struct {
	URL, Endpoint, Region string
	CredentialsFile       string
	InstanceRole          bool
	VirtualHost           bool
	Encryption, KMSKeyID  string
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
			return nil, nil, starling.Invalidf("object_store.url", "a directory takes no endpoint, region, credentials or other S3 setting")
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
	if _, err := c.serverSide(); err != nil {
		return nil, nil, err
	}
	if c.Endpoint == "" {
		return location, &url.URL{Scheme: "https", Host: "s3.amazonaws.com"}, nil
	}
	endpoint, ok = parseURL(c.Endpoint)
	if !ok || endpoint.Host == "" || endpoint.Scheme != "http" && endpoint.Scheme != "https" || strings.Trim(endpoint.Path, "/") != "" {
		return nil, nil, starling.Invalidf("object_store.endpoint", "want a URL without a path or credentials, such as https://storage.googleapis.com")
	}
	if c.VirtualHost && net.ParseIP(endpoint.Hostname()) != nil {
		return nil, nil, starling.Invalidf("object_store.virtual_host", "needs an endpoint with a host name, not an IP address")
	}
	return location, endpoint, nil
}

// serverSide returns the encryption that writes ask for, or nil.
func (c Config) serverSide() (encrypt.ServerSide, error) {
	switch {
	case strings.ContainsFunc(c.KMSKeyID, func(r rune) bool { return r <= ' ' || r > '~' }):
		return nil, starling.Invalidf("object_store.kms_key_id", "want a key's ID, alias or ARN, in ASCII without spaces")
	case c.Encryption == "aws:kms":
		return encrypt.NewSSEKMS(c.KMSKeyID, nil)
	case c.KMSKeyID != "":
		return nil, starling.Invalidf("object_store.kms_key_id", `needs encryption = "aws:kms"`)
	case c.Encryption == "AES256":
		return encrypt.NewSSE(), nil
	case c.Encryption != "":
		return nil, starling.Invalidf("object_store.encryption", `want "AES256" or "aws:kms"`)
	}
	return nil, nil
}

// Directory returns the path of a store in a file system, and otherwise "".
func (c Config) Directory() string {
	if location, ok := parseURL(c.URL); ok && location.Scheme == "file" {
		return path.Clean(location.Path)
	}
	return ""
}

func parseURL(text string) (*url.URL, bool) {
	u, err := url.Parse(text)
	return u, err == nil && u.User == nil && u.RawQuery == "" && u.Fragment == ""
}
