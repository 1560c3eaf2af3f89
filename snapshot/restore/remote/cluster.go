package remote

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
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

var _ restore.Limiter = Cluster{}

// Reporter can also give the user a token.
type Reporter interface {
	restore.Reporter
	HandOver(name, secret string) error
}

// loader is a source that can send itself as a bulk load.
type loader interface {
	Load(context.Context, *client.Client) (restore.Changes, error)
}

// Describe implements restore.Destination. Without a setup it needs no permission.
func (c Cluster) Describe(ctx context.Context, o restore.Options) (s restore.State, err error) {
	if o.OnlyIfEmpty {
		s.Keys, _, err = c.Count(ctx, o.Keys(), kv.ReadOptions{})
		if err != nil {
			return s, err
		}
	}
	err = c.describeAccess(ctx, &s, o)
	if err == nil {
		s.Cluster, err = c.formed(ctx)
	}
	if err := feature.CheckCluster(s.Cluster.FeatureLevel); err != nil {
		return s, err
	}
	if err == nil {
		s.Status, err = c.Status(ctx)
	}
	if err == nil && o.Switches() && !o.DryRun && s.Status.Keys > 0 {
		s.Nodes = c.nodeReports(ctx)
	}
	if o.Setup == restore.KeysOnly && withheld(err) { // without the facts, the plan assumes the worst
		err = nil
	}
	return s, err
}

// formed describes the cluster. A node knows its level only once the cluster has formed, which a read waits for.
func (c Cluster) formed(ctx context.Context) (kv.ClusterInfo, error) {
	info, err := c.Cluster(ctx)
	if err != nil || feature.CheckCluster(info.FeatureLevel) == nil {
		return info, err
	}
	if _, err := c.Now(ctx); err != nil && !withheld(err) {
		return kv.ClusterInfo{}, err
	}
	return c.Cluster(ctx)
}

// withheld reports whether a proxy that passes only some routes may have caused err.
func withheld(err error) bool {
	codes := []kv.Code{kv.CodeInternal, kv.CodeNotFound, kv.CodeForbidden, kv.CodeInvalidArgument}
	return err != nil && slices.Contains(codes, kv.AsError(err).Code)
}

func (c Cluster) describeAccess(ctx context.Context, s *restore.State, o restore.Options) error {
	id, err := c.WhoAmI(ctx)
	s.RequiresTokens, s.Caller = id.Name != "", kv.HashToken(c.Token)
	if err != nil && !withheld(err) { // the cluster then counts as open
		return err
	}
	if o.Setup == restore.KeysOnly {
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
