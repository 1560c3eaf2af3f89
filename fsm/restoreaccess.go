package fsm

import (
	"cmp"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// switchWithAccess is switchTo together with the changes of tokens and policies that remain in body. They also apply if
// the keys are a repetition. A rejection ends the restore.
//
// Invariant (all or nothing): keys and users change in one commit, or neither does.
func (b *batch) switchWithAccess(r *restoring, c command.Restore, body *codec.Decoder) (kv.Restored, *kv.Error) {
	if len(body.Buf) == 0 {
		return b.switchTo(r, c)
	}
	d := b.beginAccess()
	if err := b.draftAll(d, body); err != nil {
		b.endRestore()
		return kv.Restored{}, err
	}
	res, err := b.switchTo(r, c)
	if err == nil {
		b.storeAccess(d)
		b.publishAccess()
	}
	return res, err
}

// publishAccess puts the tokens and policies in force ahead of their commit, which the log has made certain.
//
// Invariant (closed before readable): readers see the keys of a commit at once, but its metadata only at the end of the
// batch. In between, the old rules must not give access to the restored keys.
func (b *batch) publishAccess() {
	if last := b.f.pub.Load(); last != nil {
		p := *last
		p.access = b.f.metadata.access
		b.f.pub.Store(&p)
	}
}

// draftAll applies the changes in body to d, with the results that changeAccess would give one by one. It searches the
// tokens only after a change has demoted the administrator that it has found last.
func (b *batch) draftAll(d draft, body *codec.Decoder) *kv.Error {
	if b.f.metadata.role.IsStandby() {
		return kv.NotApplied(kv.CodeConflict, "the copy of a standby takes no tokens and policies")
	}
	users, admin := access.State{Policies: d.policies, Tokens: d.tokens}, ""
	for n := 1; len(body.Buf) > 0; n++ {
		c := command.DecodeSwitchAccess(body)
		if body.Err != nil {
			return kv.AsError(body.Err)
		}
		if n > 1 { // beginAccess has counted the first
			d.Changes++
		}
		r := d.change(c, b.f.state.Level)
		if r.Err == nil && d.Enabled && !users.Administers(admin) {
			if admin = users.Administrator(); admin == "" {
				r = rejected(kv.CodeConflict, command.MsgLastAdministrator)
			}
		}
		if r.Err != nil {
			return r.Err.Restate("nothing was restored: change %d of the tokens and policies (%s): %s",
				n, cmp.Or(c.Subject(), "enable"), r.Err.Msg)
		}
	}
	return nil
}
