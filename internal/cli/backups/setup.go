package backups

import (
	"context"
	"io"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/storage/manifest"
)

// ReadSetup finds the results of [Chain.Origin]. Unless the chain is at a target, it reads all files, because the last
// one may have the newest setup. Call [Chain.Spool] first.
func (c *Chain) ReadSetup(ctx context.Context) error {
	if c.archive != nil {
		c.Header.ClusterID = c.Plan.Full.Cluster
		return c.findSetup(ctx)
	}
	return badBackup(c.read(ctx, true, io.Discard, func(b *backup.Reader) error {
		_, err := readBackup(b, nil)
		return err
	}))
}

// Origin returns the id of the cluster that has made the chain, and its newest setup, as far as the chain was read.
// Only scheduled backups have a setup.
func (c *Chain) Origin() (clusterID string, s *manifest.Setup) { return c.Header.ClusterID, c.setup }
