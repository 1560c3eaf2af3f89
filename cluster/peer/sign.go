package peer

import (
	"errors"

	"github.com/settkv/sett/internal/network"
)

var errAsksForSign = errors.New("the other side asks for this node's address")

// Sign returns the response of all of this node's ports to a client that looks for this one.
func (p *Port) Sign() network.Sign {
	s := network.Sign{RaftAddr: p.cfg.Addr, Encrypted: p.cfg.TLS != nil}
	if p.cfg.Waiting != nil {
		s.ID, s.HTTPAddr = p.cfg.Waiting()
	}
	return s
}
