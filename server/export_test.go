package server

import "github.com/starlingdeploy/starling/server/routing/rpcapi"

func (s *Server) RouteTable() []rpcapi.Handler { return s.routeTable() }
