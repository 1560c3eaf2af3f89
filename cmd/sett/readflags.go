package main

import (
	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
)

// reading holds the flags of read commands.
type reading struct {
	cmd                       *cobra.Command
	revision, minRevision     uint64
	consistency, maxStaleness string
}

func readFlags(cmd *cobra.Command) *reading {
	r := &reading{cmd: cmd}
	fs := cmd.Flags()
	fs.Uint64Var(&r.revision, "revision", 0, "read at this revision (default the newest)")
	config.DeclareRevision(fs, "revision")
	config.DeclareDefault(fs, "revision", "newest")
	fs.Uint64Var(&r.minRevision, "min-revision", 0, "wait until the node has reached this revision")
	config.DeclareRevision(fs, "min-revision")
	fs.StringVar(&r.consistency, "consistency", "linearizable", "linearizable, leader or stale")
	fs.StringVar(&r.maxStaleness, "max-staleness", "", "with --consistency stale: reject a node that may lag more, such as 5s")
	return r
}

func (r *reading) options() (kv.ReadOptions, error) {
	o := kv.ReadOptions{Revision: kv.Revision(r.revision), MinRevision: kv.Revision(r.minRevision)}
	if r.revision == 0 && r.cmd.Flags().Changed("revision") {
		return o, usagef("bad value 0 for --revision: revisions begin at 1; leave it out to read the newest")
	}
	var ok bool
	if o.Consistency, ok = kv.ParseConsistency(r.consistency); !ok {
		return o, usagef("bad value %q for --consistency: want linearizable, leader or stale", r.consistency)
	}
	if !r.cmd.Flags().Changed("max-staleness") {
		return o, nil
	}
	var err error
	if o.MaxStaleness, err = config.ParseDuration(r.maxStaleness); err != nil {
		return o, usagef("bad value %q for --max-staleness: %w", r.maxStaleness, err)
	}
	if o.Consistency != kv.Stale {
		return o, usagef("--max-staleness: it goes with --consistency stale; the other levels are never stale")
	}
	return o, nil
}
