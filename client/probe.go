package client

import (
	"context"
	"slices"
	"strings"

	"github.com/settkv/sett/kv"
)

// headerFindings lists the codes of the findings that a probe has met.
const headerFindings = "Sett-Findings"

// ReadyNode is like Ready, and also returns the id of the node. That is empty if no node has responded.
func (c *Client) ReadyNode(ctx context.Context) (id string, err error) {
	return c.probeFirst(ctx, "/readyz")
}

// LiveNode is like Live, and also returns the id of the node. That is empty if no node has responded.
func (c *Client) LiveNode(ctx context.Context) (id string, err error) {
	return c.probeFirst(ctx, "/livez")
}

// Fingerprint returns a hash of the id of the cluster at the first endpoint. It needs no token. The hash is empty if no
// node responds, or if the node has no cluster or is too old.
func (c *Client) Fingerprint(ctx context.Context) string {
	a, _ := c.probe(ctx, 0, "/livez", c.timeout) // a node that fails the probe sends the header too
	if a == nil {
		return ""
	}
	return a.get("Sett-Fingerprint")
}

func (c *Client) probeFirst(ctx context.Context, path string) (id string, err error) {
	a, e := c.probe(ctx, 0, path, c.timeout)
	if a != nil {
		id = a.header.Get(headerNode)
	}
	if e != nil {
		return id, e
	}
	return id, nil
}

// finds reports whether the response to a probe names a finding.
func (a *response) finds(code kv.FindingCode) bool {
	return slices.Contains(strings.Fields(a.header.Get(headerFindings)), string(code))
}
