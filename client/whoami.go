package client

import (
	"context"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// WhoAmI describes the Client's token. It needs no permission. The name is empty while the cluster needs no tokens.
func (c *Client) WhoAmI(ctx context.Context) (kv.Identity, error) {
	var f wire.Identity
	if err := c.call(ctx, read("/v1/auth/whoami"), &f); err != nil {
		return kv.Identity{}, needsUpgrade(err, "describe a token")
	}
	return f.Identity()
}
