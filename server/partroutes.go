package server

import (
	"net/http"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/raftfsm"
)

// The routes of the internal protocol that belong to the subpackages.

func (s *Server) serveReadBlob(w http.ResponseWriter, r *http.Request, _ *caller) error {
	var q rpc.BlobRequest
	if err := decode(r, &q); err != nil {
		return err
	}
	data, err := s.Artifacts.ReadLocalBlob(r.Context(), q)
	if err != nil {
		return err
	}
	return answer(w, data)
}

func (s *Server) serveAuditNotes(w http.ResponseWriter, r *http.Request, c *caller) error {
	var notes raftfsm.AuditNotes
	if err := decode(r, &notes); err != nil {
		return err
	}
	if _, err := s.propose(r.Context(), "server:"+c.Name, raftfsm.TypeAuditNote, notes); err != nil {
		return err
	}
	return answerNothing(w)
}

func (s *Server) serveAuditBlocks(w http.ResponseWriter, r *http.Request, _ *caller) error {
	var have map[string]uint64
	if err := decode(r, &have); err != nil {
		return err
	}
	blocks, err := s.Trail.BlocksAfter(have)
	if err != nil {
		return err
	}
	return answer(w, blocks)
}

func (s *Server) serveAppMachines(w http.ResponseWriter, r *http.Request, c *caller) error {
	q := r.URL.Query()
	out, err := c.term.appIO.AppMachines(s.cfg.FSM.View(), q.Get("app"), q.Get("machine"))
	if err != nil {
		return err
	}
	return answer(w, out)
}

func (s *Server) serveEndpoints(w http.ResponseWriter, r *http.Request, c *caller) error {
	index, wait, err := blocking(r)
	if err != nil {
		return err
	}
	ctx, cancel := s.whileLeading(r.Context(), c.term)
	defer cancel()
	out, err := c.term.appIO.AwaitEndpoints(ctx, r.URL.Query().Get("app"), index, wait)
	if err != nil {
		return err
	}
	return answer(w, out)
}
