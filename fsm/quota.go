package fsm

import (
	"fmt"
	"maps"
	"slices"

	"github.com/settkv/sett/kv"
)

// checkQuotas returns an error if t makes a directory grow beyond its quota.
func (b *batch) checkQuotas(t *txn) error {
	quotas := b.f.metadata.quotas
	if len(quotas) == 0 {
		return nil
	}
	more := map[string]*counter{}
	var order []*counter
	for _, s := range t.slots {
		keys, bytes := difference(s.key, s.cur, s.next)
		for name := range kv.Directories(s.key) {
			if _, limited := quotas[name]; !limited {
				continue
			}
			c := more[name]
			if c == nil {
				c = &counter{name: name}
				more[name] = c
				order = append(order, c)
			}
			c.keys += keys
			c.bytes += bytes
		}
	}
	for _, c := range order {
		used, err := b.f.directories.at(b.view.image.r, c.name)
		if err != nil {
			return err
		}
		for _, q := range []struct {
			what              string
			used, more, limit uint64
		}{{"keys", used.keys, c.keys, quotas[c.name].Keys}, {"bytes", used.bytes, c.bytes, quotas[c.name].Bytes}} {
			if grows := int64(q.more) > 0; grows && q.limit > 0 && q.used+q.more > q.limit {
				return kv.NotApplied(kv.CodeQuotaExceeded, "the directory %.200q may hold %d %s and would hold more; delete some, or raise its quota", c.name, q.limit, q.what)
			}
		}
	}
	return nil
}

// EncodeQuota encodes the command that changes the quota of a directory. It is idempotent.
func EncodeQuota(c kv.DirectoryQuota) []byte {
	return append(encodeNumbers(cmdQuota, c.Keys, c.Bytes), c.Directory...)
}

func (d *decoder) quota() kv.DirectoryQuota {
	return kv.DirectoryQuota{Quota: kv.Quota{Keys: d.uvarint(), Bytes: d.uvarint()}, Directory: d.rest()}
}

func checkQuota(d *decoder) kv.DirectoryQuota {
	c := d.quota()
	d.failWith(kv.CheckDirectory(c.Directory))
	return c
}

func describeQuota(d *decoder) string {
	c := d.quota()
	return fmt.Sprintf("of %q: %d keys, %d bytes", c.Directory, c.Keys, c.Bytes)
}

func (b *batch) setQuota(c kv.DirectoryQuota) Result {
	quotas := maps.Clone(b.f.metadata.quotas) // readers hold the old map
	_, exists := quotas[c.Directory]
	name := metaQuotas + c.Directory
	switch {
	case c.Quota == kv.Quota{} && !exists:
		return Result{}
	case c.Quota == kv.Quota{}:
		delete(quotas, c.Directory)
		b.set(name, nil)
	case !exists && len(quotas) >= kv.MaxQuotas:
		return rejected(kv.CodeConflict, "%d directories have quotas already; remove some", kv.MaxQuotas)
	default:
		quotas[c.Directory] = c.Quota
		b.set(name, encodeJSON(c.Quota))
	}
	b.f.metadata.quotas = quotas
	return Result{}
}

// Quotas returns all quotas in the order of the directories.
func (f *FSM) Quotas() []kv.DirectoryQuota {
	quotas := f.pub.Load().quotas
	list := make([]kv.DirectoryQuota, 0, len(quotas))
	for _, name := range slices.Sorted(maps.Keys(quotas)) {
		list = append(list, kv.DirectoryQuota{Directory: name, Quota: quotas[name]})
	}
	return list
}
