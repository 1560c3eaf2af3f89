package fsm

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/settkv/sett/kv"
)

// The kinds of command, the first byte of each. The numbers are part of the format.
const (
	cmdTxn      = 1  // a client's transaction
	cmdLead     = 2  // a new leader: moves the cluster clock
	cmdInit     = 3  // formation: cluster id, name and settings
	cmdSettings = 4  // new cluster settings
	cmdMember   = 5  // a member record
	cmdCompact  = 6  // compact the history before a revision
	cmdExpire   = 7  // delete keys that are due
	cmdOnce     = 8  // another command with an idempotency key
	cmdPin      = 9  // pin history
	cmdUnpin    = 10 // end a pin
	cmdLevel    = 11 // raise the feature level
	cmdRecover  = 12 // recovery from a lost quorum: the new cluster id
	cmdRestore  = 13 // a step of a restore; see restore.go
	cmdAccess   = 14 // change policies and tokens
	cmdQuota    = 15 // change the quota of a directory
	cmdPermit   = 16 // another command with the permit of its caller

	cmdPastTxn     = 17 // a transaction that reads a past revision
	cmdCompactOnce = 18 // like cmdCompact, but only beyond the last one
	cmdGrant       = 19 // create a lease
	cmdRenew       = 20 // renew a lease through the log
	cmdRevoke      = 21 // end a lease
	cmdEndLeases   = 22 // end leases whose time has run out

	cmdAlias = 23 // a cmdOnce with a second idempotency key
)

// MaxCommandBytes bounds one command, staged or not. Invariant (bounded apply): it is a constant of the format, equal
// on every node, because nodes with different bounds would diverge.
const MaxCommandBytes = 64 << 20

// commandType describes one kind of command. Its functions receive the command after the kind.
type commandType struct {
	name string
	// level is the feature level that the command needs. contentLevel, if not nil, returns the level of a particular one.
	level        uint64
	contentLevel func(body []byte) uint64
	// apply decodes and applies a command. A rejection is in the result; an error stops the node.
	apply func(*batch, *decoder) (Result, error)
	// check validates a command that another node has forwarded, and returns its transaction if it has one. It is nil if
	// clients can't request the command.
	check    func(body []byte) (kv.Txn, error)
	describe func(*decoder) string
	// inParts is set if apply reads a command in chunks without joining them.
	inParts bool
	// flushes is set if the earlier commands must be committed before this one begins.
	flushes bool
	// keyless is set if the command commits between its steps, so that it can't have an idempotency key.
	keyless bool
	// reserved is set if the command may exceed the limits of stored results. An administrator must be able to revoke the token
	// that has reached them.
	reserved bool
}

// commandTypes has a row for each kind except cmdOnce, cmdPermit and cmdAlias, which only wrap another command.
var commandTypes = [...]commandType{
	cmdPastTxn:     {name: "txn", level: 2, apply: (*batch).applyTxn, check: checkTxn, describe: describeTxn, contentLevel: txnLevel, inParts: true, flushes: true},
	cmdCompactOnce: {name: "compact once", level: 2, apply: applying((*decoder).revision, (*batch).compactOnce), check: checking((*decoder).revision), describe: describeNumbers},

	cmdTxn:      {name: "txn", level: 1, apply: (*batch).applyTxn, check: checkTxn, describe: describeTxn, contentLevel: txnLevel, inParts: true},
	cmdLead:     {name: "lead", level: 1, apply: applying((*decoder).uvarint, (*batch).lead), describe: describeNumbers},
	cmdInit:     {name: "init", level: 1, apply: applying(fromJSON[initCommand], (*batch).initCluster), describe: describeJSON, contentLevel: initLevel},
	cmdSettings: {name: "settings", level: 1, apply: applying(fromJSON[kv.SettingsChange], (*batch).changeSettings), check: checking(fromJSON[kv.SettingsChange]), describe: describeJSON, contentLevel: settingsLevel},
	cmdMember:   {name: "member", level: 1, apply: applying(fromJSON[kv.MemberRecord], (*batch).setMember), describe: describeJSON},
	cmdCompact:  {name: "compact", level: 1, apply: applying((*decoder).revision, (*batch).compact), check: checking((*decoder).revision), describe: describeNumbers},
	cmdExpire:   {name: "expire", level: 1, apply: (*batch).expire, describe: describeNumbers},
	cmdPin:      {name: "pin", level: 1, apply: applying((*decoder).pin, (*batch).pin), check: checking((*decoder).pin), describe: describeNumbers},
	cmdUnpin:    {name: "unpin", level: 1, apply: applying((*decoder).rest, (*batch).unpin), check: checking((*decoder).rest), describe: (*decoder).rest},
	cmdLevel:    {name: "level", level: 1, apply: (*batch).raiseLevel, describe: describeNumbers},
	cmdRecover:  {name: "recover", level: 1, apply: applying((*decoder).rest, (*batch).recoverCluster), describe: (*decoder).rest},
	cmdRestore:  {name: "restore", level: 1, apply: (*batch).applyRestore, check: checking(checkRestore), describe: describeRestore, contentLevel: restoreLevel, keyless: true},
	cmdAccess:   {name: "access", level: 1, apply: applying(fromJSON[kv.AccessChange], (*batch).changeAccess), check: checking(checkAccess), describe: describeJSON, contentLevel: accessLevel, reserved: true},
	cmdQuota:    {name: "quota", level: 1, apply: applying((*decoder).quota, (*batch).setQuota), check: checking(checkQuota), describe: describeQuota},

	cmdGrant:     {name: "grant", level: leaseLevel, apply: deciding((*decoder).grant, (*batch).grant), check: checking((*decoder).grant), describe: describeGrant},
	cmdRenew:     {name: "renew", level: leaseLevel, apply: deciding((*decoder).lease, (*batch).renew), check: checking((*decoder).lease), describe: describeLease},
	cmdRevoke:    {name: "revoke", level: leaseLevel, apply: deciding((*decoder).lease, (*batch).revoke), check: checking((*decoder).lease), describe: describeLease},
	cmdEndLeases: {name: "end leases", level: leaseLevel, apply: deciding((*decoder).leaseExpiry, (*batch).expireLeases), describe: describeLeaseExpiry},
}

// applying returns a commandType.apply that calls apply only if the whole body can be decoded.
func applying[T any](decode func(*decoder) T, apply func(*batch, T) Result) func(*batch, *decoder) (Result, error) {
	return func(b *batch, d *decoder) (Result, error) {
		v := decode(d)
		if err := d.end(); err != nil {
			return Result{}, err
		}
		r := apply(b, v)
		r.Txn.Succeeded = r.Err == nil
		return r, nil
	}
}

// deciding is like applying, for a command that reads the data store. An error with the outcome not-applied is a rejection.
func deciding[T any](decode func(*decoder) T, apply func(*batch, T) (kv.TxnResult, error)) func(*batch, *decoder) (Result, error) {
	return func(b *batch, d *decoder) (Result, error) {
		v := decode(d)
		if err := d.end(); err != nil {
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

// checking returns a commandType.check that accepts a body if decode reads all of it without a failure.
func checking[T any](decode func(*decoder) T) func([]byte) (kv.Txn, error) {
	return func(body []byte) (kv.Txn, error) {
		d := decoder{b: body}
		decode(&d)
		return kv.Txn{}, d.end()
	}
}

// command is a parsed command: an optional permit, an optional idempotency key with an optional alias, the kind and the body.
type command struct {
	*commandType
	permitted, keyed, aliased bool
	permit                    Permit
	once                      onceHead
	alias                     onceHash
	body                      []byte
}

func parseCommand(cmd []byte) (c command, err error) {
	d := decoder{b: cmd}
	kind := d.byte()
	if kind == cmdPermit {
		c.permit, d.b, c.permitted = CutPermit(d.b)
		kind = d.byte()
	}
	if kind == cmdAlias {
		c.aliased, c.alias, kind = true, d.onceHash(), d.byte()
	}
	if kind == cmdOnce {
		c.keyed, c.once, kind = true, d.once(), d.byte()
	}
	if c.aliased && (!c.keyed || c.alias == c.once.hash) {
		d.fail()
	}
	if d.err != nil || int(kind) >= len(commandTypes) || commandTypes[kind].apply == nil {
		// A node that skipped an unknown command would diverge from the others.
		return c, cmp.Or(d.err, fmt.Errorf("command kind %d: %w", kind, kv.ErrUnknownVersion))
	}
	c.commandType, c.body = &commandTypes[kind], d.b
	return c, nil
}

// applyCommand applies one command. Unless wanted is set, the result lacks the items that the command read.
//
// Invariant (same rules everywhere): no command of a token takes effect after the token's revocation in the log.
func (b *batch) applyCommand(cmd []byte, wanted bool) (Result, error) {
	c, err := parseCommand(cmd)
	if err != nil {
		return Result{}, err
	}
	if c.permitted {
		if e := (Access{b.f.metadata.access}).CheckPermit(c.permit, timeOf(b.f.state.clock)); e != nil {
			return Result{Err: e}, nil //nolint:nilerr // a rejection is a result
		}
	}
	if c.flushes {
		if err := b.flush(); err != nil {
			return Result{}, err
		}
	}
	if c.keyed {
		return b.applyOnce(&c, wanted)
	}
	return b.run(&c, wanted)
}

// run applies c regardless of its permit and its idempotency key.
func (b *batch) run(c *command, wanted bool) (Result, error) {
	b.body.b, b.wanted, b.once = c.body, wanted, c.keyed
	b.view.caller = caller{Access{b.f.metadata.access}, PermitAlways}
	if c.permitted {
		b.view.caller.permit = c.permit
	}
	r, err := c.apply(b, &b.body)
	b.body = decoder{}
	if err != nil {
		return Result{}, fmt.Errorf("%s: %w", c.name, err)
	}
	r.Txn.Revision = b.f.state.rev
	return r, nil
}

// Check validates a command that another node has sent. It returns an error if clients may not request such a command, or if
// it cannot be applied and so would stop every node. If it is a transaction, Check returns that too.
func Check(cmd []byte) (t kv.Txn, err error) {
	c, err := parseCommand(cmd)
	if err == nil && (c.check == nil || c.permitted || c.keyed && c.keyless) {
		err = errMalformed
	}
	if err == nil {
		t, err = c.check(c.body)
	}
	if err != nil {
		return kv.Txn{}, kv.NotApplied(kv.CodeInvalidArgument, "another node has forwarded a malformed command: %v; run the same version of sett on all nodes", err)
	}
	return t, nil
}

func describeCommand(cmd []byte) (text string) {
	c, err := parseCommand(cmd)
	if err != nil {
		return err.Error()
	}
	if c.permitted {
		text = fmt.Sprintf("permit(%.4x) ", c.permit)
	}
	if c.aliased {
		text += fmt.Sprintf("alias %x ", c.alias)
	}
	if c.keyed {
		text += fmt.Sprintf("once %x ", c.once.hash)
	}
	return text + c.name + " " + c.describe(&decoder{b: c.body})
}

func encodeNumbers(kind byte, numbers ...uint64) []byte {
	e := encoder{b: []byte{kind}}
	e.uvarint(numbers...)
	return e.b
}

func describeNumbers(d *decoder) string {
	text := fmt.Sprint(d.uvarint())
	for len(d.b) > 0 {
		text += fmt.Sprint(" ", d.uvarint())
	}
	return text
}

func encodeJSONCommand(kind byte, v any) []byte { return append([]byte{kind}, encodeJSON(v)...) }
