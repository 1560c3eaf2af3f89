package httpapi

const MaxProbeConns = maxProbeConns

// KeepSilentConns makes connections without a request stay open, however slow the machine is.
func (s *ProbeServer) KeepSilentConns() { s.http.ReadHeaderTimeout, s.http.ReadTimeout = 0, 0 }
