package appcheck

import (
	"cmp"
	"net"
)

func hostsOnLoopback(s *subject) (hosts []string) {
	for _, r := range s.app.Routes() {
		if net.ParseIP(cmp.Or(s.Processes[r.Process].ListenAddress, s.ListenAddress)).IsLoopback() {
			hosts = append(hosts, r.Host)
		}
	}
	return hosts
}
