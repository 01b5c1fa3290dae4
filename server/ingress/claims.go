// Package ingress decides what an outside ingress is told: which app has a host name (claims.go), which addresses serve it
// (visitors.go), and how Traefik is configured for that (traefik.go). polls.go notices an ingress that has stopped asking.
// It does no I/O; package appio collects the endpoints.
package ingress

import (
	"cmp"
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Claims maps each host name to the app that claimed it first. Each home records the time of its apps' claims, so all regions
// come to the same result without asking each other.
type Claims map[string]*starling.App

// ClaimsOf resolves the claims of all of a cluster's apps.
func ClaimsOf(apps []*starling.App) Claims {
	claims := Claims{}
	for _, app := range apps {
		for host, at := range app.HostsAt {
			if other := claims[host]; other == nil || cmp.Or(at.Compare(other.HostsAt[host]), cmp.Compare(app.Name, other.Name)) < 0 {
				claims[host] = app
			}
		}
	}
	return claims
}

func (c Claims) lost(r starling.IngressRoute) bool {
	return c[r.Host] != nil && c[r.Host].Name != r.App
}

// Routes returns the routes of apps whose claims hold.
func (c Claims) Routes(apps []*starling.App) (routes []starling.IngressRoute) {
	for _, app := range apps {
		for _, r := range app.Routes() {
			if !c.lost(r) {
				routes = append(routes, r)
			}
		}
	}
	return routes
}

// Warnings describes the names that an app does not get. privacyKey is empty for the apps that may be named.
func (c Claims) Warnings(app *starling.App, privacyKey func(app string) string) (warnings []starling.Warning) {
	for _, r := range app.Routes() {
		if !c.lost(r) {
			continue
		}
		owner := "a private app"
		if name := c[r.Host].Name; privacyKey(name) == "" {
			owner = "app " + name
		}
		warnings = append(warnings, starling.Warning{
			Kind: starling.WarningHostConflict, Subject: app.Name, Hint: "remove the name from the hosts of one of them",
			Text: fmt.Sprintf("app %s gets no requests for %s, which %s claimed earlier", app.Name, r.Host, owner),
		})
	}
	return warnings
}
