//go:build linux

package soak

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/etcd"
	"github.com/settkv/sett/test/blackbox"
)

// A node without a leader may send an old snapshot, as etcd does, but must log that.
var unconfirmedSnapshot = regexp.MustCompile(`a snapshot may lack the newest writes`)

// checkSnapshot writes through one voter, takes a snapshot in etcd's format from another, and compares it with a listing at its
// revision. A call that fails breaks no rule.
func (c *coordination) checkSnapshot(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second) // the history is kept for 5 s
	defer cancel()
	put, err := c.client().Put(ctx, c.prefix+"before-snapshot", "")
	if err != nil {
		return
	}
	from := c.run.pick()
	warning := c.run.nodes[from].watchLog(unconfirmedSnapshot)
	stream, err := c.etcd[from].SnapshotWithVersion(ctx)
	if err != nil {
		return
	}
	defer stream.Snapshot.Close()
	data, err := io.ReadAll(stream.Snapshot)
	if err != nil || ctx.Err() != nil {
		return
	}
	got, err := readSnapshot(context.WithoutCancel(ctx), filepath.Join(c.run.dir, workDir, "snapshot.db"), data)
	if err == nil && got.revision < uint64(put.Header.Revision) && warning() == "" {
		err = fmt.Errorf("it has revision %d, but %d was acknowledged before", got.revision, put.Header.Revision)
	}
	if err == nil {
		want, failed := c.run.nodes[c.run.pick()].listWith(ctx, fmt.Sprint("&revision=", got.revision))
		if failed != nil {
			return
		}
		err = compare(want, got, differs)
	}
	if err != nil {
		c.violate("etcd's snapshot from %s: %v", c.run.nodes[from].ID, err)
	}
	c.count(etcdSnapshots)
}

// readSnapshot verifies a snapshot in etcd's format, and returns its keys. It writes data to the file path.
func readSnapshot(ctx context.Context, path string, data []byte) (listing, error) {
	if len(data)%512 != sha256.Size { // etcdimport also takes a file without a checksum
		return listing{}, fmt.Errorf("its %d bytes don't end in a checksum", len(data))
	}
	if err := os.WriteFile(path, data, 0o600); err != nil {
		return listing{}, err
	}
	source, err := etcd.Open(ctx, path, kv.ClusterSettings{MaxKeyBytes: kv.MaxKeyBytesBound, MaxValueBytes: kv.MaxValueBytesBound})
	if err != nil {
		return listing{}, err
	}
	defer source.Close()
	got := listing{uint64(source.Header().Revision), map[string]blackbox.Seen{}}
	for source.Next() {
		if item := source.Entry().Item; item.Key != "" { // a lease without keys has an entry too
			got.keys[item.Key] = blackbox.Seen{Exists: true, Value: item.Value, Revision: uint64(item.ModRevision), Version: item.Version}
		}
	}
	return got, source.Err()
}
