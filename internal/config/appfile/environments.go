package appfile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/starlingdeploy/starling/internal/config/hclfile"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// environmentBlock holds one environment's overrides of its app block. It has no build block, because all environments
// run the same artifact.
type environmentBlock struct {
	Name        string            `hcl:"name,label"`
	PromoteFrom string            `hcl:"promote_from,optional"`
	KeepName    bool              `hcl:"keep_name,optional"`
	Branch      *string           `hcl:"branch,optional"`
	Home        string            `hcl:"home,optional"`
	Labels      map[string]string `hcl:"labels,optional"`
	Deploy      *partialBlock     `hcl:"deploy,block"`
}

// partialBlock is a block whose decoding is deferred until it has been merged with the block that it overrides.
type partialBlock struct {
	Body hcl.Body `hcl:",remain"`
}

// apps returns the apps that the file's i-th block defines: one per environment, or a single app if there are no environments.
func (b *appBlock) apps(f *hclfile.File, i int) ([]starling.App, error) {
	alone, shared := b.app()
	if len(b.Environments) == 0 {
		if shared != nil {
			return nil, fmt.Errorf("%s: app %q: %w", placeInApp(f, i, shared), b.Name, shared)
		}
		return []starling.App{alone}, nil
	}
	var apps []starling.App
	for j, e := range b.Environments {
		own, err := e.over(*b, j == 0)
		if err != nil {
			return nil, err
		}
		app, err := e.app(b.Name, own, apps)
		if err != nil {
			place := placeInEnvironment(f, i, j, err)
			if shared != nil && shared.Error() == err.Error() {
				place = placeInApp(f, i, err)
			}
			return nil, fmt.Errorf("%s: app %q, environment %q: %w", place, b.Name, e.Name, err)
		}
		apps = append(apps, app)
	}
	return apps, nil
}

func placeInEnvironment(f *hclfile.File, app, environment int, err error) string {
	path := fmt.Sprintf("app[%d].environment[%d]", app, environment)
	if wrong, ok := errors.AsType[*starling.FieldError](err); ok {
		path += "." + strings.TrimPrefix(strings.TrimPrefix(wrong.Field, "environment."), "source.")
	}
	return f.Place(path)
}

// over returns a copy of the app block with this environment's overrides applied.
func (e *environmentBlock) over(b appBlock, first bool) (*appBlock, error) {
	if !e.KeepName {
		b.Name += "-" + e.Name
	}
	b.Home = cmp.Or(e.Home, b.Home)
	if len(e.Labels) > 0 {
		b.Labels = maps.Collect(maps.All(b.Labels))
		maps.Copy(b.Labels, e.Labels)
	}
	b.Source = new(*cmp.Or(b.Source, &sourceBlock{}))
	if e.Branch != nil {
		b.Source.Branch = *e.Branch
	} else if !first { // otherwise one push would deploy to every environment
		b.Source.Branch = ""
	}
	if e.PromoteFrom != "" && b.Build != nil { // it never builds, but its hooks have the build's limits
		b.Build = new(*b.Build)
		b.Build.Secrets, b.Build.ImageSecret = nil, ""
	}
	if e.PromoteFrom != "" {
		b.Source.ImageSecret = ""
	}
	if e.Deploy != nil {
		base := hcl.EmptyBody()
		if b.Deploy != nil {
			base = b.Deploy.Body
		}
		b.Deploy = &deployBlock{}
		if diags := hclfile.DecodeBody(hclfile.Overlay(base, e.Deploy.Body), b.Deploy); diags.HasErrors() {
			return nil, hclfile.Explain(diags)
		}
	}
	return &b, nil
}

// app converts the merged block b into the environment's app. before holds the apps of the preceding environments.
func (e *environmentBlock) app(family string, b *appBlock, before []starling.App) (app starling.App, err error) {
	earlier := func(name string) bool {
		return slices.ContainsFunc(before, func(a starling.App) bool { return a.Environment.Name == name })
	}
	switch {
	case len(before) == starling.MaxEnvironments:
		return app, fmt.Errorf("an app can have at most %d environments: split it into two apps", len(before))
	case earlier(e.Name):
		return app, errors.New("is defined twice: remove or rename one")
	case e.KeepName && Contains(before, family):
		return app, starling.WithHint("environment.keep_name", "set it only in the environment that runs under this name", "another environment already keeps the name")
	case e.PromoteFrom != "" && !earlier(e.PromoteFrom):
		return app, starling.Invalidf("environment.promote_from", "%.80q is not an environment defined above this one", e.PromoteFrom)
	}
	if app, err = b.app(); err != nil {
		return app, err
	}
	app.Environment = &starling.Environment{Family: family, Name: e.Name, Order: len(before) + 1, PromoteFrom: e.PromoteFrom}
	for i := range before { // provenance names the app that built the artifact
		if p := app.Deploy.Provenance; p != nil && !slices.Contains(p.BuiltFor, before[i].Name) {
			p.BuiltFor = append(slices.Clip(p.BuiltFor), before[i].Name)
		}
	}
	return app, cmp.Or(checkOwnHosts(&app, before), app.Validate())
}

// checkOwnHosts refuses an inherited host name, with which staging would get the requests for production.
func checkOwnHosts(app *starling.App, before []starling.App) error {
	for _, other := range before {
		for _, r := range other.Routes() {
			if slices.ContainsFunc(app.Routes(), func(own starling.IngressRoute) bool { return own.Host == r.Host }) {
				return starling.WithHint("deploy.hosts", "set hosts in each environment's deploy block", "environment %s also has %s", other.Environment.Name, r.Host)
			}
		}
	}
	return nil
}

// Contains reports whether one of apps has the name.
func Contains(apps []starling.App, name string) bool {
	return slices.ContainsFunc(apps, func(a starling.App) bool { return a.Name == name })
}
