package setup

import (
	"context"
	"encoding/base64"
	"errors"
	"maps"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/node/upgrade"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
)

// plan holds the files and settings to install on a host.
type plan struct {
	record
	rpc.HostFiles
	nodeKey, httpCert, httpKey []byte
	offline                    map[string][]byte // by name in OfflineDir
	joinToken                  string            // for its machine; empty: the host creates one
	servers, join              []string
	regions                    map[string][]string
	state                      *raftfsm.View // the server's initial state; nil: none
}

func (h *Host) planCluster(ctx context.Context, cluster, region string, roles []starling.Role) (*plan, error) {
	address, err := h.address(nil)
	if err != nil {
		return nil, err
	}
	p := &plan{Roles: roles, Address: address, OwnsCA: true}
	if err := h.preflight(ctx, &p.record, nil); err != nil {
		return nil, err
	}
	return p, h.foundCluster(p, cluster, region)
}

// foundCluster completes the plan of a cluster's first host, which makes the CA.
func (h *Host) foundCluster(p *plan, cluster, region string) error {
	ca, err := pki.NewCA(cluster, latestKnownTime())
	if err != nil {
		return err
	}
	caKey, caErr := ca.KeyPEM()
	private, public, upgradeErr := upgrade.NewKey()
	r, regionErr := authorities(ca, region)
	if p.nodeKey, err = pki.NewKey(); errors.Join(err, caErr, upgradeErr, regionErr) != nil {
		return errors.Join(err, caErr, upgradeErr, regionErr)
	}
	p.offline = map[string][]byte{caFile: ca.CertPEM(), CAKeyFile: caKey, UpgradeKeyFile: private}
	r.Files.CA, r.Files.Upgrade = ca.CertPEM(), public
	return h.found(p, r)
}

// found completes the plan of a region's first host, which signs its own certificate and makes the region's keys.
func (h *Host) found(p *plan, r newRegion) error {
	newKey := func() []byte { return base64.StdEncoding.AppendEncode(nil, randomBytes(32)) }
	p.Region, p.Founder, p.HostFiles = r.Name, true, r.Files
	if p.GossipKey == nil {
		p.GossipKey = newKey()
	}
	if p.SealKeys == nil {
		p.SealKeys = newKey()
	}
	earlier := p.offline
	p.offline = p.regionKeyFiles()
	maps.Copy(p.offline, earlier)
	if len(h.DNSNames) > 0 {
		p.offline[namesFile(p.Region)] = lines(h.DNSNames)
	}
	p.servers = []string{hostPort(p.Address, quicPort)}
	renewer, err := p.renewer()
	if err != nil {
		return err
	}
	csr, err := pki.NewCSR(p.nodeKey)
	if err != nil {
		return err
	}
	key, err := pki.ParseCSR(csr)
	if err != nil {
		return err
	}
	id := starling.Identity{Cluster: renewer.Cluster(), Region: p.Region, Name: starling.MemberName(h.Name, p.Roles), Roles: starling.MemberRoles(p.Roles)}
	if p.Cert, err = renewer.Sign(id, key, 0, time.Now()); err != nil {
		return err
	}
	return h.issueHTTP(p)
}

func (p *plan) regionKeyFiles() map[string][]byte {
	return map[string][]byte{
		gossipKeysFile(p.Region): lines(strings.Fields(string(p.GossipKey))),
		sealKeysFile(p.Region):   lines(strings.Fields(string(p.SealKeys))),
	}
}

func (p *plan) renewer() (*pki.Renewer, error) {
	trust, err := pki.ParseTrust(p.CA)
	if err != nil {
		return nil, err
	}
	return trust.Renewer(p.Region, p.RenewCert, p.RenewKey)
}

func (h *Host) issueHTTP(p *plan) error {
	renewer, err := p.renewer()
	if err != nil {
		return err
	}
	if len(h.DNSNames) > 0 {
		p.Names = h.DNSNames
	}
	req := pki.Request{Name: starling.MemberName(h.Name, p.Roles)}
	for _, host := range append([]string{p.Address, h.Name, "localhost", "127.0.0.1", "::1"}, p.Names...) {
		if ip := net.ParseIP(host); ip != nil {
			req.IPs = append(req.IPs, ip)
		} else {
			req.Hosts = append(req.Hosts, host)
		}
	}
	p.httpCert, p.httpKey, err = renewer.IssueHTTP(req, time.Now())
	return err
}

func (h *Host) offline(name string) string { return filepath.Join(h.path(OfflineDir), name) }
