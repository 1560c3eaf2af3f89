package standby

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
)

// comparison compares all keys of the store with the source's, in their order.
type comparison struct {
	job *job
	// rate is the number of bytes that the source hashes in a second.
	rate int64
	// byKeys is set once the digests have differed.
	byKeys bool
	// pace is called after each key with its size. Its error interrupts the comparison.
	pace func(ctx context.Context, bytes int64) error
	// next is the start of the keys that remain.
	next   string
	result kv.StandbyComparison
	// shifted is set if the difference stems from the correction of a clock.
	shifted bool
}

// resume compares the remaining keys at the store's newest revision, up to the first difference. After an error it can
// be called again. So a comparison ends even if the source keeps no revision for long enough to read it whole.
func (c *comparison) resume(ctx context.Context) error {
	if src, ok := c.job.src.(role.SettSource); ok && !c.byKeys {
		if err := c.compareDigests(ctx, src); !errors.Is(err, errNeedsKeys) {
			return err
		}
		c.byKeys = true
	}
	return c.compareKeys(ctx)
}

var errNeedsKeys = errors.New("the digests do not show that both sides are equal")

// compareDigests returns nil if all keys are equal. After errNeedsKeys, those before c.next are.
func (c *comparison) compareDigests(ctx context.Context, src role.SettSource) error {
	ours, err := c.job.store.Keys(ctx, "")
	if err != nil {
		return err
	}
	defer ours.Close()
	h, ended := ours.Header(), false
	c.next, c.result = "", kv.StandbyComparison{Revision: h.Revision}
	err = src.Digests(ctx, h.Revision, c.rate, func(theirs []byte) error {
		d, err := role.NextDigest(ours)
		if err != nil || !bytes.Equal(d.Sum, theirs) {
			return cmp.Or(err, errNeedsKeys)
		}
		ended = d.Keys == 0
		if !ended {
			c.next, c.result.Keys = d.Last+"\x00", c.result.Keys+d.Keys
		}
		return c.pace(ctx, 0)
	})
	if err == nil && !ended {
		return errNeedsKeys
	}
	return err
}

func (c *comparison) compareKeys(ctx context.Context) error {
	ours, err := c.job.store.Keys(ctx, c.next)
	if err != nil {
		return err
	}
	defer ours.Close()
	c.result.Revision = ours.Header().Revision
	theirs, err := c.job.src.Keys(ctx, c.result.Revision, c.next)
	if err != nil {
		return err
	}
	defer theirs.Close()
	for {
		a, errA := nextKey(ours, c.next)
		b, errB := nextKey(theirs, c.next)
		if err := cmp.Or(errA, errB); err != nil || a == nil && b == nil {
			return err
		}
		c.result.Difference = differentEntry(a, b)
		if c.result.Difference != "" {
			c.shifted = a != nil && b != nil && shiftedExpiry(&a.Item, &b.Item)
			return nil
		}
		c.result.Keys++
		c.next = a.Item.Key + "\x00"
		if err := c.pace(ctx, entrySize(a)); err != nil {
			return err
		}
	}
}

// nextKey returns the next key of b that is not before start, or nil at the end.
func nextKey(b kv.Backup, start string) (*kv.BackupEntry, error) {
	for b.Next() {
		if e := b.Entry(); e.Item.Key != "" && e.Item.Key >= start {
			return e, nil
		}
	}
	return nil, b.Err()
}

// differentEntry describes the difference between the next entries of both sides, or returns "". One may be nil.
func differentEntry(ours, theirs *kv.BackupEntry) string {
	switch {
	case theirs == nil || ours != nil && ours.Item.Key < theirs.Item.Key:
		return fmt.Sprintf("only the standby has the key %.200q", ours.Item.Key)
	case ours == nil || ours.Item.Key > theirs.Item.Key:
		return fmt.Sprintf("only the source has the key %.200q", theirs.Item.Key)
	}
	if field := differentField(&ours.Item, &theirs.Item); field != "" {
		return fmt.Sprintf("the key %.200q differs in its %s", ours.Item.Key, field)
	}
	return ""
}

// shiftedExpiry reports whether two items differ only as they do after a cluster has corrected its clock, which moves
// all its expiry times by whole seconds.
func shiftedExpiry(a, b *kv.Item) bool {
	expire := !a.ExpiresAt.IsZero() && !b.ExpiresAt.IsZero()
	return expire && a.Key == b.Key && sameWrite(a, b) && a.ExpiresAt.Sub(b.ExpiresAt)%time.Second == 0
}

// differentField leaves PutVersion out, like the digests. A standby lacks it for jobs that it has copied below feature
// level 5, and then merely counts their puts as attempts.
func differentField(a, b *kv.Item) string {
	switch {
	case !bytes.Equal(a.Value, b.Value):
		return "value"
	case a.CreateRevision != b.CreateRevision:
		return "create revision"
	case a.ModRevision != b.ModRevision:
		return "revision"
	case a.Version != b.Version:
		return "version"
	case a.ContentType != b.ContentType:
		return "content type"
	case a.Lease != b.Lease:
		return "lease"
	case !a.ExpiresAt.Equal(b.ExpiresAt):
		return "expiry time"
	}
	return ""
}

// header describes the store's keys.
func (j *job) header(ctx context.Context) (kv.BackupHeader, error) {
	keys, err := j.store.Keys(ctx, "")
	if err != nil {
		return kv.BackupHeader{}, err
	}
	defer keys.Close()
	return keys.Header(), nil
}
