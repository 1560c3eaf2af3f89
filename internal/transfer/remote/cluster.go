// Package remote is the transfer.Destination that the Go client reaches.
package remote

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/internal/transfer/merge"
	"github.com/settkv/sett/kv"
)

// Cluster is a running cluster.
type Cluster struct {
	*client.Client
	// Token is that of the client, or "".
	Token string
	// Dial returns a client of the same cluster with another token.
	Dial   func(token string) (*client.Client, error)
	Report Reporter
}

// Reporter can also give the user a token.
type Reporter interface {
	transfer.Reporter
	HandOver(name, secret string)
}

// loader is a source that can send itself as a bulk load.
type loader interface {
	Load(context.Context, *client.Client) (transfer.Changes, error)
}

// Describe implements transfer.Destination. Without a setup it needs no permission.
func (c Cluster) Describe(ctx context.Context, o transfer.Options) (s transfer.State, err error) {
	if o.OnlyIfEmpty {
		s.Keys, _, err = c.Count(ctx, o.Keys(), kv.ReadOptions{})
		if err != nil {
			return s, err
		}
	}
	err = c.describeAccess(ctx, &s, o)
	if err == nil {
		s.Cluster, err = c.Cluster(ctx)
	}
	if err == nil {
		s.Status, err = c.Status(ctx)
	}
	if err == nil && o.Switches() && !o.DryRun && s.Status.Keys > 0 {
		s.Nodes = c.nodeReports(ctx)
	}
	if o.Setup == transfer.KeysOnly && withheld(err) { // the facts serve only the warnings
		err = nil
	}
	return s, err
}

// withheld reports whether an old node, or a proxy that passes only some routes, may have caused err.
func withheld(err error) bool {
	codes := []kv.Code{kv.CodeInternal, kv.CodeNotFound, kv.CodeForbidden, kv.CodeInvalidArgument}
	return err != nil && slices.Contains(codes, kv.AsError(err).Code)
}

func (c Cluster) describeAccess(ctx context.Context, s *transfer.State, o transfer.Options) error {
	id, err := c.WhoAmI(ctx)
	s.RequiresTokens, s.Caller = id.Name != "", kv.HashToken(c.Token)
	if err != nil && !withheld(err) { // a needless warning is better than none
		return err
	}
	if o.Setup == transfer.KeysOnly {
		return nil
	}
	s.Access, err = c.AccessState(ctx)
	s.RequiresTokens = s.Access.Enabled
	if errors.Is(err, kv.ErrForbidden) {
		s.AccessErr, s.RequiresTokens = err, true
		return nil
	}
	if err == nil {
		s.Quotas, err = c.Quotas(ctx)
	}
	return err
}

// nodeReports returns the reports that the endpoints have collected within a few seconds. A node may occur repeatedly.
func (c Cluster) nodeReports(ctx context.Context) (nodes []kv.NodeReport) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	for _, r := range c.Survey(ctx) {
		if r.Health != nil {
			nodes = append(nodes, r.Health.Nodes...)
		}
	}
	return nodes
}

// Merge implements transfer.Merger.
func (c Cluster) Merge(
	ctx context.Context, from transfer.Source, o transfer.Options, found transfer.Found,
) (transfer.Changes, error) {
	if bulk, ok := from.(loader); ok && o.Bulk() {
		return bulk.Load(ctx, c.Client)
	}
	return merge.Job{Client: c.Client, Source: from, Options: o, Found: found}.Run(ctx)
}

// MarkRestored implements transfer.Marker.
func (c Cluster) MarkRestored(ctx context.Context) error {
	_, err := c.Switch(ctx, kv.Switch{Step: kv.SwitchRestored})
	return err
}
