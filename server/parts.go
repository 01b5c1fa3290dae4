package server

import (
	"context"
	"net"
	"net/http"

	"github.com/starlingdeploy/starling/server/appio"
	"github.com/starlingdeploy/starling/server/artifacts"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/route"
	"github.com/starlingdeploy/starling/server/seal"
	"github.com/starlingdeploy/starling/server/sinks"
	"github.com/starlingdeploy/starling/server/trail"
)

// wireParts creates the types of the subpackages and gives each what it needs of the server.
func (s *Server) wireParts() {
	cfg := &s.cfg
	leading := func() (*control.LeaderState, <-chan struct{}) {
		t, changed := s.leading()
		if t == nil {
			return nil, changed
		}
		return t.state, changed
	}
	s.sealer = &seal.Sealer{Region: cfg.Region, Keys: cfg.SealKeys, Rand: cfg.Rand}
	s.Router = route.New(route.Config{
		Region: cfg.Region, Name: cfg.Name, Raft: cfg.Raft, FSM: cfg.FSM, Transport: s.transport, AwaitSilence: cfg.AwaitSilence,
		Leading: leading, Regions: s.configuredRegions, LiveRegions: s.partaking, WaitView: s.waitView,
		Logger: cfg.Logger, Now: cfg.Now,
	})
	s.Artifacts = artifacts.New(artifacts.Config{
		Region: cfg.Region, FSM: cfg.FSM, Blobs: cfg.Blobs, Router: s.Router,
		Propose: s.propose, Sign: cfg.Sign, VerifyAttestation: cfg.VerifyAttestation, Drop: cfg.Drop,
		Logger: cfg.Logger, Now: cfg.Now,
	})
	s.Sinks = sinks.New(sinks.Config{
		Region: cfg.Region, FSM: cfg.FSM, Sealer: s.sealer, Poster: s.poster,
		Propose: s.propose, Commit: s.commit, Deployment: s.deployment,
		Term:   ofTerm(s, func(t *term) *sinks.Term { return t.sinks }),
		Logger: cfg.Logger, Now: cfg.Now,
	})
	s.Trail = trail.New(trail.Config{
		Region: cfg.Region, Name: cfg.Name, Dir: cfg.AuditDir, Raft: cfg.Raft, FSM: cfg.FSM,
		Sealer: s.sealer, Router: s.Router, Poster: s.poster, Credentials: cfg.Credentials,
		Propose: s.propose, OtherRegions: s.otherRegions, StateTime: s.stateTime,
		Leader: ofTerm(s, func(t *term) *control.LeaderState { return t.state }),
		Logger: cfg.Logger, Now: cfg.Now,
	})
	var toApps *http.Transport
	if cfg.DialApp != nil {
		toApps = &http.Transport{ // a stream for each question: an idle one would keep the connection
			DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return cfg.DialApp(ctx, addr) },
			DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10, DisableCompression: true,
		}
	}
	s.AppIO = appio.New(appio.Config{
		Region: cfg.Region, Name: cfg.Name, FSM: cfg.FSM, Router: s.Router, ToApps: toApps, ToCells: s.toCells,
		Propose: s.propose, LiveRegions: s.partaking, Machine: s.machineNode, Secrets: s.secretValues,
		Term:   ofTerm(s, func(t *term) *appio.Term { return t.appIO }),
		Logger: cfg.Logger, Now: cfg.Now,
	})
}

// ofTerm returns a getter for one part of the current term, which yields nil while the server does not lead.
func ofTerm[T any](s *Server, part func(*term) *T) func() *T {
	return func() *T {
		if t := s.leaderTerm(); t != nil {
			return part(t)
		}
		return nil
	}
}
