package node

import (
	"encoding/base64"
	"errors"
	"slices"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// hostFiles returns what a joining host needs for its roles, which do not include the machine role.
func (p *Process) hostFiles(roles []starling.Role) (files rpc.HostFiles, err error) {
	read := func(name string) []byte {
		if name == "" {
			return nil
		}
		text, readErr := input.ReadFile(name)
		err = errors.Join(err, readErr)
		return text
	}
	if s := p.cfg.store; s != nil && (slices.Contains(roles, starling.RoleServer) || slices.Contains(roles, starling.RoleCache)) {
		files.ObjectStore, err = s.block.export()
	}
	files.CA, files.Upgrade = p.Credentials().Trust().PEM(), read(p.cfg.upgradeKeyFile)
	if len(roles) > 0 {
		files.GossipKey = base64.StdEncoding.AppendEncode(nil, p.pool.OwnKeys()[0])
	}
	if s := p.cfg.server; slices.Contains(roles, starling.RoleServer) {
		files.SealKeys, files.Names = read(p.live.Load().server.sealKeyFile), p.regionNames()
		files.EnrolCert, files.EnrolKey, files.RenewCert, files.RenewKey = read(s.enrolCertFile), read(s.enrolKeyFile), read(s.renewCertFile), read(s.renewKeyFile)
	}
	return files, err
}

// regionNames returns the DNS names in the API's certificate, except those that mean only this host.
func (p *Process) regionNames() []string {
	cert, id := p.wallet.held.Load().http, p.Credentials().Identity
	if cert == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(cert.Leaf.DNSNames), func(name string) bool {
		return name == "localhost" || name == id.Name || starling.MemberName(name, starling.Roles[:]) == id.Name
	})
}

// joinFiles is hostFiles with the authorities in use, whose certificates may be longer than those in the tls block.
func (p *Process) joinFiles(roles []starling.Role) (rpc.HostFiles, error) {
	files, err := p.hostFiles(roles)
	if len(files.EnrolKey)+len(files.RenewKey) > 0 {
		c := p.wallet.held.Load()
		a := c.authorityPEMs()
		files.EnrolCert, files.EnrolKey, files.RenewCert, files.RenewKey = a.Enrolment, c.enrolKey, a.Renewal, c.renewKey
	}
	return files, err
}
