package etcdapi

import "github.com/settkv/sett/httpapi/gate"

// Gate returns the server's gate, so that a test can fill its accounts.
func (s *Server) Gate() *gate.Gate { return s.gate }
