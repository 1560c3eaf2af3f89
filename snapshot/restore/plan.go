package restore

// The plan holds the rules about a source and a destination as a whole; a format checks only its own keys. Decide reads
// and writes nothing, so a rule holds for each command and route alike, and its test needs no cluster.
//
// For example, a scheduled backup of a cluster with 3 tokens goes into a new cluster that requires none. With WithSetup
// the plan has the backup's limits, all keys, and 3 tokens followed by the change that requires them. With KeysOnly it
// is refused, because the keys would be open. If the new cluster has revoked a token, WithSetup is refused too, because
// the backup might bring that token back.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/setup"
)

// Plan says what a transfer does.
type Plan struct {
	Options
	From Description
	To   State

	// Limits and Users are nil if the destination keeps its own.
	Limits *Limits
	Users  *Users
	// NoKeys is set if no keys are loaded: the source has never had one, or an earlier attempt has loaded them.
	NoKeys bool
	// Undoable is set if a message has promised that sett undo can take the transfer back.
	Undoable bool
	// Before has the messages to show before anything changes, and After those that follow a success.
	Before, After Messages
}

// Limits are the settings and the quotas that a destination gets. Its other quotas stay.
type Limits struct {
	Settings kv.ClusterSettings
	Quotas   []kv.DirectoryQuota
}

// Users has the changes of the destination's tokens and policies.
type Users struct {
	*setup.Plan
	// OwnToken begins the name of an administrator's token that the transfer adds for itself. It may be empty.
	OwnToken string
	// HandOver gives that token to the user. Otherwise it is revoked, which marks the cluster as no longer new.
	HandOver bool
	// OneByOne is set if the switch can't take the changes, so that each needs a request before it.
	OneByOne bool
}

// Decide returns the plan of a transfer. With a refusal, only the plan's messages in Before are valid.
func Decide(from Description, to State, o Options) (*Plan, error) {
	p := &Plan{Options: o, From: from, To: to}
	for _, decide := range []func() error{p.decideKeys, p.decideSetup, p.decideDelivery, p.checkProtection} {
		if err := decide(); err != nil {
			return p, err
		}
	}
	p.objectToLosses()
	p.objectToPlainBackups()
	p.announceSetup()
	p.announceUndo()
	return p, o.Refuse(p.Before)
}

func (p *Plan) decideKeys() error {
	kind, newest := p.From.Format, p.From.Newest
	foreign := newest.File != "" && newest.ClusterID != p.To.Cluster.ID
	switch {
	case !p.Switches() && (p.KeepRevisions || p.Setup != KeysOnly):
		return Usage("revisions, tokens and settings come only with all keys")
	case p.KeepRevisions && (kind == format.Badger || kind == format.JSON):
		return Usage(fmt.Sprintf("data in the format of %s has no revisions to keep; leave out --keep-revisions", kind))
	case p.OnlyIfEmpty && p.To.Keys > 0:
		return fmt.Errorf("the cluster has %d keys, which the import would delete; "+
			"use a new cluster, or give --replace", p.To.Keys)
	case foreign && p.replacesKeys(): // a directory outlives its cluster
		return fmt.Errorf("nothing was changed: the newest backup is of another cluster; "+
			"to replace this cluster's keys with it, name the file %s", input.Printable(newest.File))
	case p.KeepRevisions && kind == format.Etcd:
		return p.decideRevision()
	}
	return nil
}

// replacesKeys reports whether a running cluster may lose keys. Its revision is 0 if a proxy withholds its status.
func (p *Plan) replacesKeys() bool {
	return p.Mode == Replace && !p.Offline && (p.To.Status.Keys > 0 || p.To.Status.Revision == 0)
}

// objectToLosses objects if the source may lack keys or writes that the user wants to keep.
func (p *Plan) objectToLosses() {
	if p.Mode == AddMissing {
		return
	}
	p.Before = slices.Concat(p.Before, p.From.Doubts)
	t, h, has := p.From.Target, p.From.Header, p.To.Status
	deletes := p.replacesKeys()
	hasRevisions := p.From.Format == format.Sett || p.From.Format == format.Etcd
	ownNewest := t != nil && !t.Dated && h.ClusterID == p.To.Cluster.ID && p.To.used()
	switch {
	case p.Mode == Replace && !strings.HasPrefix(p.Prefix, p.From.Prefix):
		p.Before.Object(fmt.Sprintf("the export has only the keys with the prefix %q, so the cluster would lack all "+
			"others; give that as --prefix, or use sett import", p.From.Prefix))
	case deletes && p.Prefix == "" && p.From.MayLack != "":
		p.Before.Object(p.From.MayLack + ", and a restore deletes all keys that the input lacks; " +
			"limit it with --prefix, or use sett import")
	case ownNewest && p.Switches() && !t.Named: // as in a second run of the command for a lost cluster
		p.Before.Object("this cluster is not lost, and its own newest backup would only discard its last writes; " +
			"to go back, give --at or --revision")
	case ownNewest && has.Revision > h.Revision:
		p.Before.Object(fmt.Sprintf("the cluster has later changes, which the target lacks: revisions %d to %d; "+
			"to take the data before them, give --revision %d", h.Revision+1, has.Revision, h.Revision))
	case t != nil && h.Revision <= newRevision && (deletes || p.Mode == Merge):
		p.Before.Object("the backup is of a cluster that had no keys yet; check the target with sett snapshot list")
	case deletes && hasRevisions && h.Revision == newRevision && !p.From.Unread:
		p.Before.Object("the backup is of a cluster that had no keys yet; check that it is the right one")
	}
}

// decideRevision checks that the cluster can continue etcd's revisions. For a backup of Sett only the cluster can tell,
// because it recognizes a repeated restore.
func (p *Plan) decideRevision() error {
	rev, has := p.From.Header.Revision, p.To.Status
	switch {
	case rev == newRevision && has.Keys == 0: // no restore can have that revision
		p.NoKeys = true
		if !p.Offline {
			p.Before.Object("etcd has never had a key; check that it is the right one")
		}
	case p.Offline && has.OldestRevision == rev:
		p.NoKeys = true
	default:
		if err := kv.CheckKeptRevision(rev, has.Revision); err != nil {
			return err
		}
	}
	return nil
}

// Asks reports whether the user must see the changes first. A merge then asks only if it replaces a value.
func (p *Plan) Asks() bool {
	return p.Confirm && !p.DryRun && !p.OnlyIfEmpty && (p.Mode != Merge || p.To.Status.Revision != newRevision)
}
