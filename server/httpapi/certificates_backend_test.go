package httpapi

import "github.com/starlingdeploy/starling/pkg/starling"

func (b *backend) Certificates() (*starling.CertificateStatus, error) {
	return &starling.CertificateStatus{Region: b.Leader().Region, Holders: []starling.Holders{}, Expiries: []starling.Expiry{}}, nil
}
