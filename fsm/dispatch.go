package fsm

import (
	"errors"
	"fmt"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// appliers has a function for each kind of command, which decodes its body and applies it. A rejection is in the result;
// an error stops the node.
var appliers = [...]func(*batch, *codec.Decoder) (Result, error){
	command.KindTxn:         (*batch).applyTxn,
	command.KindLead:        applying((*codec.Decoder).Uvarint, (*batch).lead),
	command.KindClock:       applying(command.DecodeClock, (*batch).correct),
	command.KindInit:        applying(codec.FromJSON[command.Init], (*batch).initCluster),
	command.KindSettings:    applying(codec.FromJSON[kv.SettingsChange], (*batch).changeSettings),
	command.KindMember:      applying(codec.FromJSON[roster.MemberRecord], (*batch).setMember),
	command.KindCompact:     applying((*codec.Decoder).Revision, (*batch).compact),
	command.KindExpire:      (*batch).expire,
	command.KindExpireKeys:  (*batch).expireKeys,
	command.KindPin:         applying(command.DecodePin, (*batch).pin),
	command.KindUnpin:       applying((*codec.Decoder).Rest, (*batch).unpin),
	command.KindLevel:       (*batch).raiseLevel,
	command.KindRecover:     applying((*codec.Decoder).Rest, (*batch).recoverCluster),
	command.KindRestore:     (*batch).applyRestore,
	command.KindAccess:      applying(codec.FromJSON[kv.AccessChange], (*batch).changeAccess),
	command.KindQuota:       deciding(command.DecodeQuota, (*batch).setQuota),
	command.KindPolicyIf:    applying(command.DecodeIf(codec.FromJSON[kv.AccessChange]), (*batch).changePolicyIf),
	command.KindQuotaIf:     deciding(command.DecodeIf(command.DecodeQuota), (*batch).setQuotaIf),
	command.KindBackups:     applying(codec.FromJSON[command.Backups], (*batch).recordBackups),
	command.KindPastTxn:     (*batch).applyTxn,
	command.KindCompactOnce: applying((*codec.Decoder).Revision, (*batch).compactOnce),
	command.KindGrant:       deciding(command.DecodeGrant, (*batch).grant),
	command.KindRenew:       deciding((*codec.Decoder).Lease, (*batch).renew),
	command.KindRevoke:      deciding((*codec.Decoder).Lease, (*batch).revoke),
	command.KindEndLeases:   deciding(command.DecodeEndLeases, (*batch).expireLeases),
	command.KindErase:       applying(command.NoBody, (*batch).erase),
	command.KindStandby:     (*batch).applyStandby,
	command.KindRolling:     applying(codec.FromJSON[kv.RollingRecord], (*batch).recordRolling),
	command.KindDeepQueues:  applying(command.DecodeNames, (*batch).listDeepQueues),
}

// applying returns an applier that calls apply only if the whole body can be decoded.
func applying[T any](decode func(*codec.Decoder) T, apply func(*batch, T) Result) func(*batch, *codec.Decoder) (Result, error) {
	return func(b *batch, d *codec.Decoder) (Result, error) {
		v := decode(d)
		if err := d.End(); err != nil {
			return Result{}, err
		}
		r := apply(b, v)
		r.Txn.Succeeded = r.Err == nil
		return r, nil
	}
}

// deciding is like applying, for a command that reads the data store. An error with the outcome not-applied is a rejection.
func deciding[T any](decode func(*codec.Decoder) T, apply func(*batch, T) (kv.TxnResult, error)) func(*batch, *codec.Decoder) (Result, error) {
	return func(b *batch, d *codec.Decoder) (Result, error) {
		v := decode(d)
		if err := d.End(); err != nil {
			return Result{}, err
		}
		res, err := apply(b, v)
		if e, ok := errors.AsType[*kv.Error](err); ok && e.Outcome == kv.OutcomeNotApplied {
			return Result{Err: e}, nil
		}
		res.Succeeded = true
		return Result{Txn: res}, err
	}
}

// applyCommand applies one command. Unless wanted is set, the result lacks the items that the command read.
//
// Invariant (same rules everywhere): no command of a token takes effect after the token's revocation in the log.
// The earlier commands are committed before the idempotency key of a KindPastTxn is handled, so a crash can't repeat a
// part of that command.
func (b *batch) applyCommand(cmd []byte, wanted bool) (Result, error) {
	c, err := command.Parse(cmd)
	if err != nil {
		return Result{}, err
	}
	if c.Permit == PermitTakeover {
		if b.f.metadata.etcdID != 0 {
			return rejected(kv.CodeConflict, "another member has completed the takeover"), nil
		}
		c.Permit = PermitAlways
	}
	if c.Permitted {
		now := b.f.metadata.tokenTime(b.f.state.Clock)
		if e := (Access{b.f.metadata.access}).CheckPermit(c.Permit, now); e != nil {
			return Result{Err: e}, nil //nolint:nilerr // a rejection is a result
		}
	}
	if c.Kind == command.KindPastTxn { // it reads history, which the view has only for committed commands
		if err := b.flush(); err != nil {
			return Result{}, err
		}
	}
	if c.Keyed {
		return b.applyOnce(&c, wanted)
	}
	return b.run(&c, wanted)
}

// run applies c regardless of its permit and its idempotency key.
func (b *batch) run(c *command.Parsed, wanted bool) (Result, error) {
	if r := b.f.metadata.role; !r.takesWrites() && !r.allows(c, b.f.state.Level) {
		return Result{Err: r.rejection(), Txn: kv.TxnResult{Revision: b.f.state.Rev}}, nil
	}
	b.view.resumed = &b.f.metadata.role.Resumed
	b.body.Buf, b.wanted, b.once, b.author = c.Body, wanted, c.Keyed, c.Author
	b.view.caller = caller{Access{b.f.metadata.access}, PermitAlways, b.f.state.Level}
	if c.Permitted {
		b.view.caller.permit = c.Permit
	}
	if c.Kind != command.KindTxn { // it may use the digest
		b.hashing.Wait()
	}
	r, err := appliers[c.Kind](b, &b.body)
	b.body = codec.Decoder{}
	if err != nil {
		return Result{}, fmt.Errorf("%s: %w", c.Name, err)
	}
	r.Txn.Revision = b.f.state.Rev
	return r, nil
}

func (b *batch) applyTxn(d *codec.Decoder) (Result, error) {
	f, s := b.f, &b.f.state
	p := b.ahead.await(int(b.at.Sub)-1, b.view.image)
	if p == nil || !p.decoded {
		tx, err := command.DecodeTxn(d)
		if err != nil {
			return Result{}, err
		}
		p = &prepared{txn: tx}
	}
	b.view.prepared = p
	defer func() { b.view.prepared = nil }()
	t := beginTxn(s, b.view, &p.txn, &f.metadata.settings)
	t.wanted, t.floor = b.wanted, f.metadata.floor
	if command.IsTake(&p.txn) {
		return b.applyTake(t, &p.txn.Then[0])
	}
	res, err := t.run(&p.txn)
	if err == nil {
		err = b.checkQuotas(t)
	}
	return b.conclude(t, res, err)
}

// conclude ends a transaction that was evaluated with the result res or the error err. It applies its changes, or none.
func (b *batch) conclude(t *txn, res kv.TxnResult, err error) (Result, error) {
	f, s := b.f, &b.f.state
	if err == nil {
		err = t.checkLeases()
	}
	if err == nil && b.once {
		err = f.results.CheckFits(b.owner, uint64(t.ops)*resultOpBytes+t.returned+uint64(t.items)*resultItemBytes)
	}
	if err != nil {
		t.undo()
		if e, ok := errors.AsType[*kv.Error](err); ok && e.Outcome == kv.OutcomeNotApplied {
			return Result{Err: e}, nil
		}
		return Result{}, err
	}
	changed, err := b.settle(t)
	if err != nil {
		return Result{}, err
	}
	if !changed {
		t.capRevisions(&res, s.Rev)
	}
	b.returned = t.returned
	return Result{Txn: res}, nil
}
