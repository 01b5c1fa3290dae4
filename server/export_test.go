package server

import "github.com/starlingdeploy/starling/server/rpcapi"

func (s *Server) RouteTable() []rpcapi.Handler { return s.routeTable() }
