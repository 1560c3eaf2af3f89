package fsm

import (
	"maps"
	"slices"

	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

// checkQuotas returns an error if t makes a directory grow beyond its quota.
func (b *batch) checkQuotas(t *txn) error {
	quotas := b.f.metadata.quotas
	if len(quotas) == 0 {
		return nil
	}
	more := map[string]*kv.Usage{}
	var order []*kv.Usage
	for _, s := range t.slots {
		keys, bytes := mvcc.Difference(s.key, s.cur, s.next)
		for name := range kv.Directories(s.key) {
			if _, limited := quotas[name]; !limited {
				continue
			}
			c := more[name]
			if c == nil {
				c = &kv.Usage{Directory: name}
				more[name] = c
				order = append(order, c)
			}
			c.Keys += keys
			c.Bytes += bytes
		}
	}
	for _, c := range order {
		used, err := b.f.directories.At(b.view.image.Reader, c.Directory)
		if err != nil {
			return err
		}
		for _, q := range []struct {
			what              string
			used, more, limit uint64
		}{{"keys", used.Keys, c.Keys, quotas[c.Directory].Keys}, {"bytes", used.Bytes, c.Bytes, quotas[c.Directory].Bytes}} {
			if grows := int64(q.more) > 0; grows && q.limit > 0 && q.used+q.more > q.limit {
				return kv.NotApplied(kv.CodeQuotaExceeded, "the directory %.200q may hold %d %s and would hold more; delete some, or raise its quota", c.Directory, q.limit, q.what)
			}
		}
	}
	return nil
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
		b.set(name, codec.EncodeJSON(c.Quota))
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
