package httpapi

import (
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func (a *api) registerCertificates() {
	register(a, route{
		method: http.MethodGet, path: "/v1/operator/certificates", id: "get-certificates",
		summary: "Show the trusted CAs, issuers and expiry dates of this region's agents",
		role:    starling.ACLOperator, place: atLeader,
		demand: needsRole(),
	}, func(context.Context, *none) (*answer[*starling.CertificateStatus], error) {
		status, err := a.Fleet.Certificates()
		if err != nil {
			return nil, err
		}
		return &answer[*starling.CertificateStatus]{a.State.Leader().Index, status}, nil
	})
}
