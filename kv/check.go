package kv

import (
	"cmp"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/kv/jobkey"
)

// MinTTL and MaxTTL bound a time to live. MaxTTL is 100 years.
const (
	MinTTL = 100 * time.Millisecond
	MaxTTL = 36525 * 24 * time.Hour
)

// TooLarge returns the error for a key, value or request that exceeds a cluster setting.
func TooLarge(what string, limit uint64) *Error {
	const settings = "max_key_bytes, max_value_bytes, max_request_bytes"
	e := NotApplied(CodeTooLarge, "the %s is bigger than the cluster's limit of %d bytes (settings %s)", what, limit, settings)
	return e.Mark(HintLimits, settings)
}

func checkSize(what string, bytes int, limit uint64) error {
	if uint64(bytes) > limit {
		return TooLarge(what, limit)
	}
	return nil
}

// CheckKey rejects a key that is empty or longer than MaxKeyBytes.
func (s ClusterSettings) CheckKey(key string) error {
	if key == "" {
		return Errorf(CodeInvalidArgument, "the key is empty; a key has at least one byte")
	}
	return checkSize("key", len(key), s.MaxKeyBytes)
}

// CheckCond rejects a condition whose key, range or value is out of bounds. Its range may be empty.
func (s ClusterSettings) CheckCond(c *Cond) error {
	if c.Range != nil {
		return cmp.Or(checkSize("value", len(c.Value), s.MaxValueBytes), c.Range.checkSize())
	}
	return cmp.Or(checkSize("value", len(c.Value), s.MaxValueBytes), s.CheckKey(c.Key))
}

// CheckOp rejects an operation whose key, range, limit, value, content type or time to live is out of bounds.
func (s ClusterSettings) CheckOp(op *Op) error {
	if op.Kind == OpEnqueue {
		keyBytes := len(op.Key) + len(jobkey.Jobs) + jobkey.NewIDBytes
		if err := cmp.Or(checkSize("job's key", keyBytes, s.MaxKeyBytes), checkDelay(op)); err != nil {
			return err
		}
	}
	switch {
	case op.Kind == OpTxn:
		return nil
	case op.Kind == OpRange && op.Query != nil && op.Limit >= 0:
		return op.Range.checkSize()
	case op.Kind == OpRange && (op.Limit < 1 || op.Limit > MaxRangeLimit):
		return Errorf(CodeInvalidArgument, "limit must be 1 to %d, not %d", MaxRangeLimit, op.Limit)
	case op.Kind == OpRange || op.Kind == OpDeleteRange:
		return op.Range.Check()
	case op.Counter != nil:
		if err := op.Counter.Check(); err != nil {
			return err
		}
	case op.TTL != 0 || op.Kind == OpTouch:
		if err := CheckTTL(op.TTL); err != nil {
			return err
		}
	}
	return cmp.Or(CheckContentType(op.ContentType), s.CheckKey(op.Key), checkSize("value", len(op.Value), s.MaxValueBytes))
}

// CheckTxn checks every condition and operation of t, their number and their total size. Keys and values count separately
// towards MaxRequestBytes, so that a single put can carry a value of that size. The total size of a Patient transaction is
// not checked, because the node has cut it from a stream itself.
func (s ClusterSettings) CheckTxn(t Txn) (err error) {
	if err := t.CheckDepth(); err != nil {
		return err
	}
	parts, keys, values := 0, 0, 0
	for c, op := range t.Parts {
		if c != nil {
			keys, values, err = keys+c.KeyBytes(), values+len(c.Value), s.CheckCond(c)
		} else {
			keys, values, err = keys+len(op.Key)+len(op.Range.Start), values+len(op.Value), s.CheckOp(op)
		}
		parts++
		if err != nil {
			return err
		}
	}
	if err := CheckParts(parts); err != nil || t.Patient {
		return err
	}
	return checkSize("request", max(keys, values), s.MaxRequestBytes)
}

// CheckDepth rejects a transaction with more than MaxTxnDepth levels.
func (t Txn) CheckDepth() error {
	if t.deeper(MaxTxnDepth) {
		return NotApplied(CodeInvalidArgument, "transactions may be nested %d levels deep at most", MaxTxnDepth)
	}
	return nil
}

// deeper reports whether t has more than n levels.
func (t *Txn) deeper(n int) bool {
	for _, ops := range [...][]Op{t.Then, t.Else} {
		for i := range ops {
			if nested := ops[i].Txn; nested != nil && (n == 1 || nested.deeper(n-1)) {
				return true
			}
		}
	}
	return false
}

// CheckParts rejects a transaction with n conditions and operations if that is too many.
func CheckParts(n int) error {
	if n > MaxTouchedKeys {
		return NotApplied(CodeTooLarge, "a transaction may have at most %d conditions and operations; split it", MaxTouchedKeys)
	}
	return nil
}

// Check rejects a range that can't contain a key, and bounds that are longer than any key.
func (r Range) Check() error {
	if r.Empty() {
		return Errorf(CodeInvalidArgument, "the range runs backwards or is empty: its start must come before its end (exclusive), bytewise; for the other direction use reverse")
	}
	return r.checkSize()
}

func (r Range) checkSize() error {
	return checkSize("start or end of the range", max(len(r.Start), len(r.End)), MaxKeyBytesBound+1)
}

// CheckContentType rejects a content type that is too long or not valid in an HTTP header.
func CheckContentType(v string) error {
	const limit = 255
	if len(v) > limit || strings.ContainsFunc(v, func(c rune) bool { return c < ' ' || c > '~' }) {
		return Errorf(CodeInvalidArgument, "a content type may have %d bytes of printable ASCII", limit)
	}
	return nil
}

// CheckTTL rejects a time to live that is not between MinTTL and MaxTTL.
func CheckTTL(d time.Duration) error {
	if d < MinTTL || d > MaxTTL {
		return Errorf(CodeInvalidArgument, "the ttl %s is not between %s and %s", FormatDuration(d), FormatDuration(MinTTL), FormatDuration(MaxTTL))
	}
	return nil
}

// RoundTTL rounds a time to live up to whole milliseconds, the resolution of the cluster's clock, so that nothing expires early.
func RoundTTL(d time.Duration) time.Duration {
	return (d + time.Millisecond - 1).Truncate(time.Millisecond)
}

// Check rejects a change that puts a setting out of its bounds.
func (c SettingsChange) Check() error {
	checkTime := func(name string, d *time.Duration) error {
		if d != nil && (*d < 0 || *d > HistoryRetentionBound) {
			return Errorf(CodeInvalidArgument, "%s must be 0s to %s, not %s", name, FormatDuration(HistoryRetentionBound), FormatDuration(*d))
		}
		return nil
	}
	check := func(name string, n *uint64, low, high uint64) error {
		if n != nil && (*n < low || *n > high) {
			return Errorf(CodeInvalidArgument, "%s must be %d to %d, not %d", name, low, high, *n)
		}
		return nil
	}
	return cmp.Or(
		checkTime("history_retention", c.HistoryRetention),
		checkTime("undo_window", c.UndoWindow),
		check("undo_window_bytes", c.UndoWindowBytes, UndoWindowBytesFloor, HistoryBytesBound),
		check("history_retention_bytes", c.HistoryRetentionBytes, 0, HistoryBytesBound),
		check("max_key_bytes", c.MaxKeyBytes, MaxKeyBytesFloor, MaxKeyBytesBound),
		check("max_value_bytes", c.MaxValueBytes, MaxValueBytesFloor, MaxValueBytesBound),
		check("max_request_bytes", c.MaxRequestBytes, MaxRequestBytesFloor, MaxRequestBytesBound),
		check("max_revision_keys", c.MaxRevisionKeys, MaxRevisionKeysFloor, MaxRevisionKeysBound),
		c.checkPreferredLeaders())
}

func (c SettingsChange) checkPreferredLeaders() error {
	const limit = 4096
	if c.PreferredLeaders != nil && len(*c.PreferredLeaders) > limit {
		return Errorf(CodeInvalidArgument, "preferred_leaders must have at most %d bytes", limit)
	}
	for _, id := range c.Apply(ClusterSettings{}).PreferredLeaderIDs() {
		if CheckMemberID(id) != nil {
			return Errorf(CodeInvalidArgument, "preferred_leaders must be ids of nodes, separated by commas, not %+.64q", id)
		}
	}
	return nil
}

// CheckMemberID rejects an id that no member can have.
func CheckMemberID(id string) error {
	const limit = 128
	if id == "" || len(id) > limit || strings.ContainsFunc(id, func(c rune) bool { return c <= ' ' || c > '~' }) {
		return Errorf(CodeInvalidArgument, "a member's id is 1 to %d visible ASCII characters", limit)
	}
	return nil
}

// Check rejects an invalid id, and addresses that are not HOST:PORT.
func (m MemberSpec) Check() error {
	check := func(name, addr string) error {
		host, port, err := net.SplitHostPort(addr)
		if n, badPort := strconv.ParseUint(port, 10, 16); err != nil || badPort != nil || host == "" || n == 0 {
			return Errorf(CodeInvalidArgument, "%s %+.64q is not HOST:PORT", name, addr).MarkParam(name, name)
		}
		return nil
	}
	return cmp.Or(CheckMemberID(m.ID), check("raft_addr", m.RaftAddr), check("http_addr", m.HTTPAddr))
}
