package gossip

import (
	"context"
	"errors"

	"github.com/hashicorp/memberlist"
)

// StartObserver starts gossip that sees the other nodes and stays invisible to them. The caller then calls Observe, and
// Shutdown at the end.
func (g *Gossip) StartObserver(ctx context.Context) error {
	conf, err := g.config(ctx)
	if err != nil {
		return err
	}
	// Other nodes must not see this node as alive, so nothing listens on its gossip address.
	conf.BindPort, conf.AdvertisePort = 0, 0
	conf.ProbeInterval, conf.GossipInterval, conf.PushPullInterval = 0, 0, 0
	if g.ml, err = memberlist.Create(conf); err != nil {
		return err
	}
	// memberlist sends its own state when it joins. Other nodes ignore the state "left" of a node that they don't know.
	if err := g.ml.Leave(0); err != nil {
		return errors.Join(err, g.Shutdown())
	}
	return nil
}

// Observe joins the nodes at an address of Config.Join. After a failure, Alive lacks them.
func (g *Gossip) Observe(ctx context.Context, addr string) {
	hosts, _ := g.resolve(ctx, addr)
	for _, host := range hosts {
		_ = host.Try(func(to string) error {
			_, err := g.meet(ctx, to)
			return err
		})
	}
}
