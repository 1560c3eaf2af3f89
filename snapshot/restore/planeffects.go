package restore

import (
	"fmt"
	"slices"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/setup"
)

// objectToPlainBackups objects if the cluster would save the data of an encrypted target as plain text.
func (p *Plan) objectToPlainBackups() {
	saves := p.To.Status.Backup
	if p.From.Target != nil && p.From.Target.Encrypted && saves.Scheduled && !saves.Encrypted {
		p.Before.Object("the backup is encrypted, but this cluster saves its data as plain text at its " +
			"backup-target; restart the nodes with backup-key-file")
	}
}

// announceSetup describes the effects of the setup that the destination takes.
func (p *Plan) announceSetup() {
	if p.Users == nil {
		return
	}
	s := p.From.Setup
	switch {
	case s.Settings != nil:
		p.After.Note(fmt.Sprint("restored ", s))
	case s.RequiresTokens || p.To.RequiresTokens:
		p.After.Note(fmt.Sprintf("imported %s; clients must log in", s))
	default:
		p.After.Note(fmt.Sprintf("imported %s; authentication is off, as in etcd", s))
	}
	p.Before.about(Note, "these tokens of the backup are left out, because the cluster keeps its own token or "+
		"policy of the same name", p.Users.Skipped)
	if !p.Offline {
		p.announceUsers()
		p.announceLimits()
	}
	if p.From.Format == format.Sett {
		lost := slices.DeleteFunc(s.tokens(), func(t kv.Token) bool { return t.Password == "" })
		p.Before.about(Note, "these users keep their passwords, but lose any token (sett token rotate makes a new "+
			"one)", namesOf(lost))
	}
}

func (p *Plan) announceUsers() {
	s, u := p.From.Setup, p.Users
	p.Before.Note(fmt.Sprintf("the cluster also gets %s; sett undo takes back only keys", s))
	if s.RequiresTokens && !p.To.RequiresTokens {
		p.Before.Note("afterwards every request needs a token or a login of the old cluster; " +
			"without one, use sett auth recover")
	}
	mixes := Note
	if p.Setup == SetupIfSafe && !p.To.RequiresTokens { // nobody has asked to mix two setups, or to enable those tokens
		mixes = Objection
	}
	p.Before.about(mixes, "the backup replaces these tokens and policies", u.Replaced)
	if !p.To.RequiresTokens || len(u.Others) > 1 || p.Setup == MoveSetup {
		p.Before.about(mixes, "these tokens of the cluster stay, and also hold for the restored keys", u.Others)
	}
	if t := p.From.Target; t != nil && t.Successor != "" && t.Successor != p.To.Cluster.ID {
		p.Before.Object("the later cluster " + input.Printable(t.Successor) + " may have revoked tokens of this " +
			"backup; for its tokens and settings, restore it first, and then this backup with --keys-only")
	}
}

func (p *Plan) announceLimits() {
	if p.Limits == nil {
		return
	}
	var own []string
	for _, q := range setup.QuotaChanges(p.To.Quotas, p.Limits.Quotas) {
		if q.Quota == (kv.Quota{}) {
			own = append(own, q.Directory)
		}
	}
	p.Before.about(Note, "the cluster's quotas of these directories stay, although the backup lacks them", own)
	if !p.To.used() {
		return
	}
	if p.Limits.Settings != *p.From.Setup.Settings {
		p.Before.Note("the cluster has data, so undo-window and history-retention are not shortened")
	}
	p.Before.about(Note, "these limits and quotas of the backup can hinder sett undo; raise them before an undo",
		setup.Obstacles(p.Limits.Settings, p.Limits.Quotas, p.To.Cluster.Settings))
}

// announceUndo says whether a replacement can be taken back, unless the cluster has nothing to lose.
func (p *Plan) announceUndo() {
	if !p.Switches() || p.Offline || p.DryRun || p.NoKeys || p.OnlyIfEmpty || !p.To.used() {
		return
	}
	disk := p.To.Status.Disk
	if disk.ReplacedBytes > 0 && disk.ReplacedBytes+disk.HistoryBytes > p.To.Cluster.Settings.ReplacedBudget() {
		p.Before.Object("this restore would erase data that an earlier one has replaced, because that exceeds " +
			"undo-window-bytes; if the earlier restore was a mistake, run sett undo first")
	}
	const final = "this restore can't be undone, because %s; only an earlier sett backup FILE has the old data"
	kept, tight := p.To.Cluster.Settings.RestoreUndoWindow(), undoSpaceWarning(p.To.Nodes)
	switch {
	case kept == 0:
		p.Before.Note(fmt.Sprintf(final, "undo-window is 0"))
	case tight != "":
		p.Before.Warn(tight)
		p.Undoable = true
	case p.Attended: // a job stays silent
		p.Before.Note(fmt.Sprintf("the replaced data stays on disk for %s, for sett undo; "+
			"another restore can end that sooner", kv.FormatDuration(kept)))
		p.Undoable = true
	}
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
				input.Printable(n.ID), d.FreeBytes>>20, need>>20)
		}
	}
	return ""
}
