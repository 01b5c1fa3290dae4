package node

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/internal/cluster/enrol"
	"github.com/starlingdeploy/starling/internal/config/units"
	"github.com/starlingdeploy/starling/internal/host/hostaddr"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Finish fills defaults, refuses what cannot work, and reads each text into the settings that the process runs with. What is
// changed in c afterwards has no effect.
func (c *Config) Finish() error {
	if c.Name == "" {
		host, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("name: %w", err)
		}
		c.Name = strings.ToLower(strings.SplitN(host, ".", 2)[0])
	}
	if hostaddr.Dynamic(c.Advertise) {
		c.Bind = cmp.Or(c.Bind, "0.0.0.0")
	}
	c.Bind = cmp.Or(c.Bind, "127.0.0.1")
	c.Advertise = cmp.Or(c.Advertise, c.Bind)
	s := &settings{
		name: c.Name, region: c.Region, zone: c.Zone, rack: c.Rack, roles: c.Roles(), onlyMachine: c.isOnlyMachine(),
		bind: c.Bind, advertise: c.Advertise, join: c.Join, servers: c.firstServers(), regions: c.Regions,
	}
	if c.source != nil {
		s.configDir = c.source.dir
	}
	if c.isMachine() {
		s.machine = c.Machine
	}
	if c.isWorker() {
		worker := *c.Worker
		worker.Slots = cmp.Or(worker.Slots, 1)
		s.worker = &worker
	}
	for _, read := range []func(*settings) error{
		c.checkNames, c.readLog, c.readOutbound, c.readTraces, c.readObjectStore, c.readServer, c.readCache, c.readAddresses, c.readIdentity, c.readIdentityBlock, c.readRenewal, c.readDataDir, c.readLimits, c.readTuning, c.readMetrics, c.readUpgrade, addArchTag,
	} {
		if err := read(s); err != nil {
			return c.located(err)
		}
	}
	c.settings = s
	return nil
}

func (c *Config) checkNames(s *settings) error {
	if err := starling.CheckName("name", s.name); err != nil {
		return err
	}
	if err := starling.CheckName("region", s.region); err != nil {
		return err
	}
	if len(s.roles) == 0 {
		return starling.Invalidf("roles", "none is enabled: choose among --server, --cache, --worker and --machine, or --dev for all")
	}
	return nil
}

func (c *Config) readCache(s *settings) error {
	if c.Cache == nil {
		return nil
	}
	egress, err := units.ParseRate("cache.egress", c.Cache.Egress)
	if err != nil {
		return err
	}
	egressTo, err := regionRates("cache.egress_to", c.Cache.EgressTo)
	if err != nil || !c.Cache.Enabled {
		return err
	}
	maxBytes, err := units.ParseBytes("cache.max_bytes", cmp.Or(c.Cache.MaxBytes, "100GiB"))
	s.cache = &cacheSettings{maxBytes: maxBytes, egressBytesPerSecond: egress, egressTo: egressTo}
	return err
}

// regionRates parses rates by region name into bytes per second.
func regionRates(field string, texts map[string]string) (rates map[string]int64, err error) {
	rates = map[string]int64{}
	for region, text := range texts {
		if err := starling.CheckName(field, region); err != nil {
			return nil, err
		}
		if rates[region], err = units.ParseRate(field+"."+region, text); err != nil {
			return nil, err
		}
	}
	return rates, nil
}

func (c *Config) readAddresses(s *settings) error {
	if net.ParseIP(c.Bind) == nil {
		return starling.Invalidf("bind", "%q is not an IP address", c.Bind)
	}
	c.resolveAdvertise(s)
	if ip := net.ParseIP(c.Advertise); s.advertiseFrom == "" && (ip == nil || ip.IsUnspecified()) {
		return starling.Invalidf("advertise", "%q: peers need a single IP address to reach this process: specify an address, a subnet, an interface, or auto (--advertise)", c.Advertise)
	}
	for _, a := range c.Servers {
		if _, port, err := net.SplitHostPort(a); err != nil || port == "" {
			return starling.Invalidf("servers", "%q: want a server's QUIC address as host:port, e.g. 10.0.0.2:%d", a, defaultQUICPort)
		}
	}
	http := HTTPBlock{}
	if c.HTTP != nil {
		http = *c.HTTP
	}
	http.Bind = cmp.Or(http.Bind, c.Bind)
	ip := net.ParseIP(http.Bind)
	if ip == nil {
		return starling.Invalidf("http.bind", "%q is not an IP address", http.Bind)
	}
	s.plainHTTP, s.withoutACL = !orTrue(http.TLS), !orTrue(http.ACL)
	if (s.plainHTTP || s.withoutACL) && !ip.IsLoopback() {
		return starling.Invalidf("http", "TLS and tokens can be disabled on loopback only, but bind is %s: set http.bind", ip)
	}
	c.readPorts(s, http.Bind)
	return nil
}

func (c *Config) readPorts(s *settings, httpBind string) {
	ports := Ports{}
	if c.Ports != nil {
		ports = *c.Ports
	}
	at := func(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
	quic, gossip := orPort(ports.QUIC, defaultQUICPort), orPort(ports.Gossip, defaultGossipPort)
	s.httpAddr = at(httpBind, orPort(ports.HTTP, defaultHTTPPort))
	s.quicAddr, s.advertisedQUIC = at(c.Bind, quic), at(s.advertise, quic)
	s.gossipAddr = at(c.Bind, gossip)
	s.cellPort = orPort(ports.Cell, defaultCellPort)
	if s.onlyMachine {
		s.cellPort = gossip
	}
}

func orPort(port *int, byDefault int) int {
	if port != nil {
		return *port
	}
	return byDefault
}

func (c *Config) readIdentity(s *settings) error {
	s.enrols = c.TLS == nil && s.onlyMachine
	s.joinToken, s.joinTokenFile = strings.TrimSpace(c.JoinToken), c.JoinTokenFile
	s.gossip, s.seeksServers = c.Gossip, s.onlyMachine && len(c.Servers) == 0 && c.Gossip != nil
	if err := c.readEnrolment(s); err != nil || s.enrols {
		return err
	}
	if c.TLS == nil {
		return starling.Invalidf("tls", "every process needs a certificate: see `starling tls ca create` and `starling tls cert create`, or use --dev")
	}
	s.caFile, s.certFile, s.keyFile = c.TLS.CA, c.TLS.Cert, c.TLS.Key
	if c.Gossip == nil && s.onlyMachine {
		return nil // it is given its cell's
	}
	if c.Gossip == nil || (c.Gossip.Key == "") == (c.Gossip.KeyFile == "") {
		return starling.Invalidf("gossip", "set key or key_file; generate a key with `starling operator gossip keyring generate`")
	}
	return nil
}

func (c *Config) readDataDir(s *settings) (err error) {
	if c.DataDir == "" {
		return starling.Invalidf("data_dir", "is not set: specify a directory that persists across restarts (--data-dir)")
	}
	if s.dataDir, err = filepath.Abs(c.DataDir); err != nil {
		return fmt.Errorf("data_dir: %w", err)
	}
	c.DataDir = s.dataDir
	if s.enrols {
		s.caFile, s.certFile, s.keyFile = filepath.Join(s.dataDir, enrol.CAFile), filepath.Join(s.dataDir, enrol.CertFile), filepath.Join(s.dataDir, enrol.KeyFile)
	}
	return nil
}
