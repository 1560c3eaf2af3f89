package source

import (
	"context"
	"errors"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// clusterKeys finds out which of some ascending keys the cluster has. Each page that it lists starts at the key in
// question, so it needs few requests if either side has few keys.
type clusterKeys struct {
	cl   *client.Client
	end  string    // of the range of all keys in question
	page []kv.Item // the rest of the last page
	// complete is true if no key follows the page, and forbidden if the token may not list keys.
	complete, forbidden bool
}

// mayHave returns false if the cluster lacks key.
func (c *clusterKeys) mayHave(ctx context.Context, key []byte) (bool, error) {
	for len(c.page) > 0 && c.page[0].Key < string(key) {
		c.page = c.page[1:]
	}
	if len(c.page) == 0 && !c.complete && !c.forbidden {
		page, err := c.cl.List(ctx, kv.Range{Start: string(key), End: c.end}, client.ListOptions{KeysOnly: true})
		c.forbidden = errors.Is(err, kv.ErrForbidden)
		if err != nil && !c.forbidden {
			return false, err
		}
		c.page, c.complete = page.Items, err == nil && !page.More
	}
	if len(c.page) == 0 {
		return !c.complete, nil
	}
	return c.page[0].Key == string(key), nil
}
