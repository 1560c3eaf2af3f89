package main

import (
	"fmt"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/wire"
)

func (t *openTransfer) printResult(p *restore.Plan, res restore.Result) error {
	c := res.Changes
	switch {
	case p.Switches() && !p.DryRun:
		return t.printRestored(p, res.Restored)
	case p.Bulk() && p.From.Format == format.JSON:
		return t.conn.printLoad(c)
	case p.Bulk() && p.From.Format == format.Badger:
		return t.conn.printBadgerLoad(c)
	}
	return t.keys.printCounts(c, p.DryRun)
}

func (t *openTransfer) printRestored(p *restore.Plan, res kv.Restored) error {
	line := fmt.Sprintf("restored %d keys at revision %d", res.Keys, res.Revision)
	switch {
	case res.Repeated && p.Users == nil:
		line = fmt.Sprintf("nothing to do: these %d keys were restored at revision %d, and nothing was written since",
			res.Keys, res.Revision)
	case p.NoKeys:
		line = fmt.Sprintf("imported 0 keys and 0 leases at revision %d", res.Revision)
	case p.From.Format == format.Etcd && p.KeepRevisions:
		line = fmt.Sprintf("imported %d keys and %d leases at revision %d",
			res.Keys, t.Source.Describe().Leases, res.Revision)
	}
	if p.Undoable && !res.Repeated {
		defer t.Report.Note(undoHint(res.Revision))
	}
	return t.conn.printResult(wire.NewRestored(res), res.Revision, line)
}

func (c *connection) printLoad(n restore.Changes) error {
	res := wire.Loaded{Applied: n.Loaded, Revision: n.Revision, SkippedLeased: n.Skipped - n.Expired}
	res.SkippedExpired, res.SkippedEqual = n.Expired, n.Equal
	line := fmt.Sprintf("loaded %d lines, the last at revision %d", n.Loaded, n.Revision)
	if res.SkippedLeased > 0 {
		line += fmt.Sprintf("; skipped %d whose keys had a lease or were claims of jobs", res.SkippedLeased)
	}
	if n.Expired > 0 {
		line += fmt.Sprintf("; skipped %d whose keys have expired", n.Expired)
	}
	return c.printResult(res, n.Loaded, line+equalNote(n))
}

func equalNote(n restore.Changes) string {
	if n.Equal == 0 {
		return ""
	}
	return fmt.Sprintf("; skipped %d that the cluster has already", n.Equal)
}

func (c *connection) printBadgerLoad(n restore.Changes) error {
	line := fmt.Sprintf("loaded %d keys from Badger, up to revision %d", n.Loaded, n.Revision)
	if n.Deleted > 0 {
		line += fmt.Sprintf("; deleted %d keys of the cluster that are deleted or expired in Badger", n.Deleted)
	}
	if n.Skipped > 0 {
		line += fmt.Sprintf("; skipped %d keys, which stay as they were in the cluster", n.Skipped)
	}
	return c.printResult(struct {
		Applied  uint64      `json:"applied"`
		Deleted  uint64      `json:"deleted"`
		Skipped  uint64      `json:"skipped"`
		Equal    uint64      `json:"skipped_equal,omitzero"`
		Revision kv.Revision `json:"revision"`
	}{n.Loaded, n.Deleted, n.Skipped, n.Equal, n.Revision}, n.Loaded, line+equalNote(n))
}
