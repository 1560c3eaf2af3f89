package main

import (
	"context"
	"fmt"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// undoableRestoreLevel is the feature level from which a cluster keeps the data that a restore replaces.
const undoableRestoreLevel = 4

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
		const final = "this restore can't be undone, because %s; sett backup FILE saves the present data"
		switch kept := max(info.Settings.UndoWindow, info.Settings.HistoryRetention); {
		case info.FeatureLevel < undoableRestoreLevel:
			c.app.warnOf(fmt.Sprintf(final, "the cluster is below feature level 4"))
		case kept == 0:
			c.app.warnOf(fmt.Sprintf(final, "undo-window and history-retention are 0"))
		case isTerminal(c.app.err): // a job stays silent
			undoable = true
			fmt.Fprintf(c.app.err, "sett: the replaced data stays on disk for %s, for sett undo\n", kv.FormatDuration(kept))
		}
		return nil
	})
	return undoable
}
