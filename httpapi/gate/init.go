package gate

import "context"

// Init makes one attempt to form a cluster, unless this node has one.
func (s Session) Init(ctx context.Context, nodes int) (formed bool, err error) {
	return run(s.write, "", nil, func() (bool, error) { return s.c.replica.Init(s.c.bound(ctx), nodes) })
}
