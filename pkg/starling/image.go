package starling

import (
	"regexp"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// ImageRef is a parsed reference such as registry.example/shop:1.4.
type ImageRef struct {
	Registry   string // host or host:port
	Repository string
	Tag        string // empty if there is none
	Digest     Digest // zero if there is none
}

// Name returns the reference without tag and digest.
func (r ImageRef) Name() string { return r.Registry + "/" + r.Repository }

const maxImageRefBytes = 512

var (
	registryRE      = regexp.MustCompile(`^(?:[A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?|\[[0-9A-Fa-f:]+\])(?::[0-9]{1,5})?$`)
	repositoryRE    = regexp.MustCompile(`^[a-z0-9]+(?:(?:[._/]|__|-+)[a-z0-9]+)*$`)
	imageTagRE      = lazyregexp.New(`^\w[\w.-]{0,127}$`)
	containerUserRE = lazyregexp.New(`^[\w.-]{1,32}(?::[\w.-]{1,32})?$`)
)

// ParseImageRef parses a reference as Docker does: a name without a registry is on docker.io. field names it in errors.
func ParseImageRef(field, text string) (ImageRef, error) {
	invalid := Invalidf(field, "%.100q is not an image reference such as registry.example/shop:1.4", MaskURLs(text))
	ref := ImageRef{Registry: "docker.io"}
	name, digest, pinned := strings.Cut(text, "@")
	if pinned {
		var err error
		if ref.Digest, err = ParseDigest(digest); err != nil || ref.Digest.IsZero() || !strings.HasPrefix(digest, "sha256:") {
			return ImageRef{}, Invalidf(field, "@ must be followed by sha256: and 64 hex digits; credentials belong in a secret")
		}
	}
	if i := strings.LastIndexByte(name, ':'); i > strings.LastIndexByte(name, '/') {
		if name, ref.Tag = name[:i], name[i+1:]; !imageTagRE().MatchString(ref.Tag) {
			return ImageRef{}, invalid
		}
	}
	if host, rest, ok := strings.Cut(name, "/"); ok && (strings.ContainsAny(host, ".:") || host == "localhost") {
		ref.Registry, name = host, rest
	}
	if ref.Registry == "docker.io" && !strings.Contains(name, "/") {
		name = "library/" + name
	}
	ref.Repository = name
	if len(text) > maxImageRefBytes || !registryRE.MatchString(ref.Registry) || !repositoryRE.MatchString(name) {
		return ImageRef{}, invalid
	}
	return ref, nil
}

// CheckImage refuses an image that the app does not accept. The app file fixes the repository, so that the right to deploy
// neither runs foreign code nor sends the registry's credentials elsewhere.
func (a *App) CheckImage(text string) error {
	ref, err := ParseImageRef("image", text)
	if err != nil {
		return err
	}
	switch own, err := ParseImageRef("source.image", a.Source.Image); {
	case err != nil:
		return WithHint("image", `add source { image = "`+ref.Name()+`" } to the app file and apply it`, "app %s has no image repository", a.Name)
	case own.Name() != ref.Name():
		return Invalidf("image", "app %s accepts images from %s, not %s", a.Name, own.Name(), ref.Name())
	case a.Deploy.Provenance != nil:
		return Invalidf("image", "app %s requires build provenance, which an imported image does not have", a.Name)
	}
	return nil
}

func (a *App) validateImages() error {
	if a.Source.Image != "" {
		if ref, err := ParseImageRef("source.image", a.Source.Image); err != nil {
			return err
		} else if ref.Tag != "" || !ref.Digest.IsZero() {
			return WithHint("source.image", "pass the tag or digest to starling deploy --image", "must be a repository such as %s", ref.Name())
		}
	}
	if err := checkImageSecret("source", a.Source.Image, a.Source.ImageSecret); err != nil {
		return err
	}
	if b := a.Build; b != nil {
		if err := checkImageSecret("build", b.Image+b.Dockerfile, b.ImageSecret); err != nil {
			return err
		}
		if ref, err := ParseImageRef("build.image", b.Image); b.Image != "" && err != nil {
			return err
		} else if b.Image != "" && ref.Digest.IsZero() {
			return WithHint("build.image", "append @ and the output of: skopeo inspect --format '{{.Digest}}' docker://"+b.Image,
				"needs a digest, because the same commit must give the same build")
		}
	}
	for i, arch := range a.Deploy.Architectures {
		if !slices.Contains(Architectures, arch) || slices.Contains(a.Deploy.Architectures[:i], arch) {
			return Invalidf("deploy.architectures", "%.40q: use %s, each once", arch, strings.Join(Architectures, " and "))
		}
	}
	return a.Deploy.validateContainer()
}

func checkImageSecret(block, image, secret string) error {
	if secret == "" {
		return nil
	}
	if image == "" {
		return Invalidf(block+".image_secret", "needs %s.image", block)
	}
	return validateSecretVariables(block+".image_secret", []string{secret}, nil)
}

// UsesImageSettings reports whether the spec has settings for images or architectures.
func (d *DeploySpec) UsesImageSettings() bool { return d.Container != nil || len(d.Architectures) > 0 }

// UsesImageSettings is DeploySpec.UsesImageSettings for the whole app.
func (a *App) UsesImageSettings() bool {
	return a.Deploy.UsesImageSettings() || a.Source.Image != "" || a.Build != nil && a.Build.Image != ""
}
