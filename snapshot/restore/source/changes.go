package source

import (
	"cmp"
	"context"
	"fmt"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/archive"
)

// History is the changes that one cluster has saved at a target.
type History struct{ *archive.Archive }

// OpenHistory lists the target at address. cluster is as in Moment.
func OpenHistory(ctx context.Context, address, cluster string, secret *backup.Secret) (h History, err error) {
	var fulls []archive.File
	s := archive.Series{Target: openTarget(ctx, address)}
	if s.Target != nil {
		fulls, err = s.Fulls(ctx)
	}
	if len(fulls) == 0 {
		return h, cmp.Or(err, fmt.Errorf("%s is no directory or bucket with scheduled backups", input.Printable(address)))
	}
	c := chooser{Moment: Moment{Cluster: cluster}, target: s.Target, secret: secret, listing: true}
	h.Archive, _, err = c.choose(ctx, clustersOf(fulls))
	return h, err
}

// Changes is archive.Archive.Changes with advice in the errors about files.
func (h History) Changes(ctx context.Context, q kv.ChangesQuery, visit func([]kv.RevisionSummary) error) error {
	return inArchive(h.Archive.Changes(ctx, q, visit))
}
