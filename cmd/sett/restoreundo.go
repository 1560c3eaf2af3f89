package main

import (
	"context"
	"fmt"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/kv"
)

// announceUndo says before a restore of all keys whether it can be taken back. It reports whether it has told a user
// that it can. It ignores a cluster that has nothing to lose, or does not respond: the restore itself reports that.
func (c *connection) announceUndo() (undoable bool) {
	_ = c.stream(func(ctx context.Context, cl *client.Client) error {
		status, err := cl.Status(ctx)
		if err != nil || status.Revision <= 1 {
			return err
		}
		info, err := cl.Cluster(ctx)
		if err != nil {
			return err
		}
		if status.Disk.ReplacedBytes > 0 && isTerminal(c.app.err) {
			c.app.warnOf("this restore can end the undo of the last one; if that was a mistake, run sett undo first")
		}
		const final = "this restore can't be undone, because %s; sett backup FILE saves the present data"
		switch kept := info.Settings.RestoreUndoWindow(); {
		case info.FeatureLevel < feature.UndoOfRestore:
			c.app.warnOf(fmt.Sprintf(final, "the cluster is below feature level 4"))
		case kept == 0:
			c.app.warnOf(fmt.Sprintf(final, "undo-window is 0"))
		default:
			undoable = c.announceKeptData(kept, nodeReports(ctx, cl))
		}
		return nil
	})
	return undoable
}

// announceKeptData warns of a small disk, or says how long the replaced data stays. It reports whether it did either.
func (c *connection) announceKeptData(kept time.Duration, nodes []kv.NodeReport) bool {
	switch tight := undoSpaceWarning(nodes); {
	case tight != "":
		c.app.warnOf(tight)
	case isTerminal(c.app.err):
		fmt.Fprintf(c.app.err, "sett: the replaced data stays on disk for %s, for sett undo; "+
			"another restore can end that sooner\n", kv.FormatDuration(kept))
	default: // a job stays silent
		return false
	}
	return true
}

// nodeReports returns the reports that the endpoints have collected within a few seconds. A node may occur repeatedly.
func nodeReports(ctx context.Context, cl *client.Client) (nodes []kv.NodeReport) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	for _, r := range cl.Survey(ctx) {
		if r.Health != nil {
			nodes = append(nodes, r.Health.Nodes...)
		}
	}
	return nodes
}

// undoSpaceWarning names a node whose disk may be too small for the undo of a restore, or returns "".
func undoSpaceWarning(nodes []kv.NodeReport) string {
	const (
		copies       = 3         // the restored keys, those that the undo writes, and the merges of both
		reserveBytes = 256 << 20 // a node rejects writes before its disk is full
	)
	for _, n := range nodes {
		if n.Status == nil {
			continue
		}
		d := n.Status.Disk
		if need := copies*d.LiveBytes + reserveBytes; d.FreeBytes < need {
			return fmt.Sprintf("the disk of %s may be too small to undo this restore: it has %d MiB free, and both may "+
				"need %d MiB. The replaced data is kept, so an undo can go on once there is more space",
				shownName(n.ID), d.FreeBytes>>20, need>>20)
		}
	}
	return ""
}

// warnOfShorterUndo warns if a change of the settings ends the undo of a restore sooner.
func (c *connection) warnOfShorterUndo(ctx context.Context, cl *client.Client, change kv.SettingsChange) error {
	if change.UndoWindow == nil && change.HistoryRetention == nil {
		return nil
	}
	status, err := cl.Status(ctx)
	if err != nil || status.Disk.ReplacedBytes == 0 {
		return err
	}
	info, err := cl.Cluster(ctx)
	kept := change.Apply(info.Settings).RestoreUndoWindow()
	if err == nil && kept < info.Settings.RestoreUndoWindow() {
		c.app.warnOf("this also erases the data that a restore has replaced, " + kv.FormatDuration(kept) +
			" after that restore; it can't be undone afterwards")
	}
	return err
}
