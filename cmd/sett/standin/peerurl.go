package standin

import "github.com/settkv/sett/cmd/sett/standin/etcdflags"

// peerURL returns the advertised peer URL of a plan, or "" if it has none with a fixed TCP port.
func peerURL(plan *etcdflags.Plan) string {
	switch addr := plan.Settings["raft-advertise"]; {
	case addr == "" || plan.Sockets["raft-addr"][0].Unix:
		return ""
	case plan.PeerTLS != nil && !plan.PlainPeers:
		return "https://" + addr
	default:
		return "http://" + addr
	}
}
