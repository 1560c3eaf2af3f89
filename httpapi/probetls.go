package httpapi

import "crypto/tls"

// UseTLS makes the server require TLS. Call it before Serve. cfg must offer no other protocol than HTTP/1.1.
func (s *ProbeServer) UseTLS(cfg *tls.Config) { s.listener.TLS, s.listener.RejectTLS = cfg, cfg }
