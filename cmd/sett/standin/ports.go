package standin

import (
	"github.com/settkv/sett/cmd/sett/standin/etcdflags"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/health"
)

// ports returns node.Options.Ports for the sockets of a plan. Plain URLs may stand beside those with TLS.
func ports(plan *etcdflags.Plan, c *config.Config) (list []health.Port) {
	hasSecret := len(c.ClusterSecrets) > 0 || c.ClusterSecretFile != ""
	for _, setting := range []string{"etcd-addr", health.PeerPort} {
		for _, s := range plan.Sockets[setting] {
			exempt := s.Plain && plan.Certified(setting)
			p := health.Port{Setting: setting, Addr: s.Addr, TLS: c.ServesTLS() && !exempt}
			p.Verifies = p.TLS && c.TLS.ClientCA != ""
			if setting == health.PeerPort {
				p.Verifies = hasSecret || !s.Plain && plan.PeerTLS.CA != ""
			}
			if !s.Unix {
				list = append(list, p)
			}
		}
	}
	return list
}
