package peer

import "log/slog"

// Anonymous opens a port that dials as p does, but names no cluster, accepts no connections and logs nothing. Nodes of any
// cluster with the same secret tell it who they are. The caller must close it.
func (p *Port) Anonymous() *Port {
	cfg := p.cfg
	cfg.Listener, cfg.ClusterID, cfg.Logger = nil, func() string { return "" }, slog.New(slog.DiscardHandler)
	return Open(cfg)
}
