package node

import (
	"crypto/x509"
	"slices"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// describe adds the findings to the replica's status, once the node is assembled.
func (n *Node) describe(s *kv.Status) {
	s.Features = new(n.features())
	if n.replica.Load() != nil {
		s.Findings = new(n.findings())
	}
}

// findings returns this node's findings. It asks no other node. The replica must be open.
func (n *Node) findings() []kv.Finding {
	list := slices.Concat(
		health.OfNode(n.facts()),
		n.levelFindings(),
		n.leaderFindings(),
		n.rollingFindings(),
		n.monitor.findings(),
		n.follower.Findings(),
	)
	return health.Merge(nil, health.WithoutAdvice(list, n.cfg.IgnoreAdvice...))
}

func (n *Node) facts() health.Node {
	access := n.fsm.Access()
	record, _ := n.fsm.BackupRecord()
	f := health.Node{
		ID: n.cfg.ID, Now: time.Now(), Ports: n.portFacts(), Servers: n.consensus.Configuration(),
		Tokens:    n.endingTokens(access),
		Discovery: *n.cluster.Discovery(),
		Backups:   record.Target != "" || n.cfg.BackupTarget != "", DiskFull: disk{n}.Full(),
		Volumes: n.volumes, Secrets: len(n.recovery), AtQuota: n.probes.atQuota(),
	}
	f.LeftBehind = n.cluster.LeftBehind() != ""
	if n.opts.WallClock != nil {
		f.Now = n.opts.WallClock()
	}
	if n.cfg.TLS.Cert != "" { // a certificate from the cluster secret renews itself
		own := n.clientTLS.now.Load().Certificates[0]
		f.TLS.Cert, f.TLS.Advertised = own.Leaf, []string{n.httpAddr, n.etcdAddr}
		if len(own.Certificate) > 1 {
			f.TLS.Issuer, _ = x509.ParseCertificate(own.Certificate[1]) // nil after an error
		}
	}
	if own := input.Certificates(n.opts.PeerCertFile); len(own) > 0 {
		f.TLS.Peer = own[0]
	}
	if n.clientTLS != nil {
		f.TLS.ClientCAs, f.TLS.Unusable = *n.clientTLS.clientCAs.Load(), n.clientTLS.unusable.Load()
	}
	return f
}

func (n *Node) portFacts() []health.Port {
	encrypts, verifies := n.clientTLS != nil, n.cfg.TLS.ClientCA != ""
	ports := slices.DeleteFunc([]health.Port{
		{Setting: "http-addr", Addr: n.cfg.HTTPAddr, TLS: encrypts, Verifies: verifies},
		{Setting: "etcd-addr", Addr: n.cfg.EtcdAddr, TLS: encrypts, Verifies: verifies},
		{Setting: health.PeerPort, Addr: n.cfg.RaftAddr, Verifies: n.trust != nil},
	}, func(p health.Port) bool { return n.opts.Listeners[p.Setting] != nil })
	return append(ports, n.opts.Ports...)
}

// tokenEnds is a result of endingTokens. It is kept until the tokens change, because there may be thousands.
type tokenEnds struct {
	of     fsm.Access
	tokens []kv.Token
}

// endingTokens returns the tokens that end, the earliest first. The caller must not change them.
func (n *Node) endingTokens(a fsm.Access) []kv.Token {
	if last := n.tokenEnds.Load(); last != nil && last.of == a {
		return last.tokens
	}
	var tokens []kv.Token
	for _, t := range a.Tokens() {
		if !t.ExpiresAt.IsZero() {
			tokens = append(tokens, t)
		}
	}
	slices.SortStableFunc(tokens, func(a, b kv.Token) int { return a.ExpiresAt.Compare(b.ExpiresAt) })
	n.tokenEnds.Store(&tokenEnds{a, tokens})
	return tokens
}
