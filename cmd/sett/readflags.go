package main

import (
	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/kv"
)

// readFlags adds the flags of a read. The options are valid when cmd runs.
func readFlags(cmd *cobra.Command) *kv.ReadOptions {
	o, fs := &kv.ReadOptions{}, cmd.Flags()
	fs.Uint64Var((*uint64)(&o.Revision), "revision", 0, "read at this revision (default the newest)")
	config.DeclareRevision(fs, "revision")
	config.DeclareDefault(fs, "revision", "newest")
	fs.Uint64Var((*uint64)(&o.MinRevision), "min-revision", 0, "wait until the node has reached this revision")
	config.DeclareRevision(fs, "min-revision")
	consistency := fs.String("consistency", "linearizable", "linearizable, leader or stale")
	staleness := fs.String("max-staleness", "", "with --consistency stale: reject a node that may lag more, such as 5s")
	prepare(cmd, func([]string) (err error) {
		if o.Revision == 0 && fs.Changed("revision") {
			return usagef("bad value 0 for --revision: revisions begin at 1; leave it out to read the newest")
		}
		if o.Consistency, err = parseConsistency(*consistency); err != nil || !fs.Changed("max-staleness") {
			return err
		}
		if o.MaxStaleness, err = input.Duration(*staleness); err != nil {
			return usagef("bad value %q for --max-staleness: %w", *staleness, err)
		}
		if o.Consistency != kv.Stale {
			return usagef("--max-staleness: it goes with --consistency stale; the other levels are never stale")
		}
		return nil
	})
	return o
}

func parseConsistency(text string) (kv.Consistency, error) {
	level, ok := kv.ParseConsistency(text)
	if !ok {
		return level, usagef("bad value %q for --consistency: want linearizable, leader or stale", text)
	}
	return level, nil
}
