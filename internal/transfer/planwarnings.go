package transfer

import (
	"errors"
	"fmt"
	"slices"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/state/setup"
	"github.com/settkv/sett/internal/transfer/format"
	"github.com/settkv/sett/kv"
)

// checkEncryption objects if the cluster would save the data of an encrypted target as plain text. It only warns if
// the cluster takes no setup, or is offline and can still get a key.
func (p *Plan) checkEncryption() error {
	saves := p.To.Status.Backup
	if p.From.Target == nil || !p.From.Target.Encrypted || !saves.Scheduled || saves.Encrypted {
		return nil
	}
	const problem = "the backup is encrypted, but this cluster saves its data as plain text at its backup-target; " +
		"restart the nodes with backup-key-file"
	if p.Users != nil && !p.Offline {
		return errors.New("nothing was restored: " + problem)
	}
	p.Before.warn(problem)
	return nil
}

// announceSetup describes the effects of the setup that the destination takes.
func (p *Plan) announceSetup() {
	if p.Users == nil {
		return
	}
	s := p.From.Setup
	switch {
	case s.Settings != nil:
		p.After.note(fmt.Sprint("restored ", s))
	case s.RequiresTokens || p.To.RequiresTokens:
		p.After.note(fmt.Sprintf("imported %s; clients must log in", s))
	default:
		p.After.note(fmt.Sprintf("imported %s; authentication is off, as in etcd", s))
	}
	p.After.warnAbout("these tokens were not restored", p.Users.Skipped)
	if !p.Offline {
		p.announceUsers()
		p.announceLimits()
	}
	if p.From.Format == format.Sett {
		lost := slices.DeleteFunc(s.tokens(), func(t kv.Token) bool { return t.Password == "" })
		p.Before.warnAbout("these users keep their passwords, but lose any token (sett token rotate makes a new one)",
			namesOf(lost))
	}
}

func (p *Plan) announceUsers() {
	s, u := p.From.Setup, p.Users
	p.Before.note(fmt.Sprintf("the cluster also gets %s; sett undo takes back only keys", s))
	if s.RequiresTokens && !p.To.RequiresTokens {
		p.Before.note("afterwards every request needs a token or a login of the old cluster")
	}
	p.Before.warnAbout("the backup replaces these tokens and policies", u.Replaced)
	p.Before.warnAbout("these tokens of the backup are left out, because the cluster keeps its own token or policy "+
		"of the same name", u.Skipped)
	if !p.To.RequiresTokens || len(u.Others) > 1 || p.Setup == MoveSetup {
		p.Before.warnAbout("these tokens of the cluster stay, and also hold for the restored keys", u.Others)
	}
	if t := p.From.Target; t != nil && t.Successor != "" && t.Successor != p.To.Cluster.ID {
		p.Before.warn("the later cluster " + input.Printable(t.Successor) + " may have revoked tokens of this backup; " +
			"for its setup, restore it first, and then this backup with --keys-only")
	}
	hasUsers := slices.ContainsFunc(s.tokens(), func(t kv.Token) bool { return t.User })
	if hasUsers && p.To.Cluster.FeatureLevel < feature.EndedLogins {
		p.Before.warn("this cluster's version accepts JWTs that a new password has ended in the old cluster; " +
			"if you use --auth-token=jwt, change its key")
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
	p.Before.warnAbout("the cluster's quotas of these directories stay, although the backup lacks them", own)
	if !p.To.used() {
		return
	}
	if p.Limits.Settings != *p.From.Setup.Settings {
		p.Before.note("the cluster has data, so undo-window and history-retention are not shortened")
	}
	p.Before.warnAbout("these limits and quotas of the backup can hinder sett undo; raise them before an undo",
		setup.Obstacles(p.Limits.Settings, p.Limits.Quotas, p.To.Cluster.Settings))
}

// warnIfOpen warns if the destination will need no token, and the source did or may have.
func (p *Plan) warnIfOpen() {
	s := p.From.Setup
	protected := s != nil && s.RequiresTokens
	var cause, remedy string
	switch {
	case p.To.RequiresTokens || p.From.Unread || protected && p.Users != nil:
		return
	case protected:
		cause = "the backup's cluster required tokens and this one does not, so its protected data"
		remedy = p.wayWithSetup() + ", or run sett auth enable"
	case p.Offline && !p.KeepRevisions:
		p.After.note("the new cluster needs no token until sett auth enable, so its data is open")
		return
	case p.From.Format == format.Etcd && p.Setup == KeysOnly: // a running etcd is not asked for its users then
		cause = "etcd's users and roles are left out and this cluster requires no tokens, so the data"
		remedy = "if it was protected, run sett auth enable"
	case s != nil || p.From.Header.ClusterID == p.To.Cluster.ID:
		return
	case p.Mode == Merge && p.From.Format != format.Sett: // a file of keys is no sign of a protected cluster
		return
	default:
		cause = "the backup brings no tokens and this cluster requires none, so its data"
		remedy = "if it was protected, run sett auth enable"
	}
	if p.Attended || p.DryRun || !p.Switches() { // single keys change before the end, which may never come
		p.Before.warn(cause + " will be open to everybody; " + remedy)
	}
	if p.Switches() {
		p.After.warn(cause + " is now open to everybody; " + remedy)
	}
}

// wayWithSetup names the command that brings the source's users too.
func (p *Plan) wayWithSetup() string {
	switch {
	case p.Offline:
		return "restore it without --keys-only"
	case p.From.Format == format.Etcd:
		return "give a snapshot of etcd to sett restore with --with-setup"
	case p.From.Target != nil:
		return "use sett restore with --with-setup --from-cluster " + input.Printable(p.From.Header.ClusterID)
	}
	return "use sett restore with --with-setup"
}

// announceUndo says whether a replacement can be taken back, unless the cluster has nothing to lose.
func (p *Plan) announceUndo() {
	if !p.Switches() || p.Offline || p.DryRun || p.NoKeys || p.OnlyIfEmpty || !p.To.used() {
		return
	}
	if p.To.Status.Disk.ReplacedBytes > 0 && p.Attended {
		p.Before.warn("this restore can end the undo of the last one; if that was a mistake, run sett undo first")
	}
	const final = "this restore can't be undone, because %s; only an earlier sett backup FILE has the old data"
	kept, tight := p.To.Cluster.Settings.RestoreUndoWindow(), undoSpaceWarning(p.To.Nodes)
	switch {
	case p.To.Cluster.FeatureLevel < feature.UndoOfRestore:
		p.Before.warn(fmt.Sprintf(final, "the cluster is below feature level 4"))
	case kept == 0:
		p.Before.warn(fmt.Sprintf(final, "undo-window is 0"))
	case tight != "":
		p.Before.warn(tight)
		p.Undoable = true
	case p.Attended: // a job stays silent
		p.Before.note(fmt.Sprintf("the replaced data stays on disk for %s, for sett undo; "+
			"another restore can end that sooner", kv.FormatDuration(kept)))
		p.Undoable = true
	}
}

// usedKeysWarning follows a restore that may have removed writes. The cluster keeps their results on purpose, because a
// late retry must not apply a write a second time.
const usedKeysWarning = "the idempotency keys of removed writes stay used for at least 10 minutes, and a request " +
	"with such a key changes nothing; to repeat a write, give it a new key"

// warnOfUsedKeys adds usedKeysWarning, unless the cluster has no writes to lose.
func (p *Plan) warnOfUsedKeys() {
	h := p.From.Header
	unchanged := h.ClusterID == p.To.Cluster.ID && h.Revision == p.To.Status.Revision
	if p.Mode == Replace && p.To.used() && !unchanged && !p.Offline && !p.NoKeys && !p.OnlyIfEmpty {
		p.After.warn(usedKeysWarning)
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
