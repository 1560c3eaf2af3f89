package fsm

import (
	"maps"
	"slices"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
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
		for name := range mvcc.Counted(s.key, quotas) {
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

func (b *batch) setQuota(c kv.DirectoryQuota) (kv.TxnResult, error) {
	quotas := maps.Clone(b.f.metadata.quotas) // readers hold the old map
	_, exists := quotas[c.Directory]
	name, wanted := metaQuotas+c.Directory, c.Quota != kv.Quota{}
	if wanted && !exists && len(quotas) >= kv.MaxQuotas {
		return kv.TxnResult{}, kv.NotApplied(kv.CodeConflict, "%d directories have quotas already; remove some", kv.MaxQuotas)
	}
	if wanted != exists && mvcc.Deep(c.Directory) {
		if err := b.countDeep(c.Directory, wanted); err != nil {
			return kv.TxnResult{}, err
		}
	}
	if wanted {
		quotas[c.Directory] = c.Quota
		b.set(name, codec.EncodeJSON(c.Quota))
	} else if exists {
		delete(quotas, c.Directory)
		b.set(name, nil)
	}
	b.f.metadata.quotas = quotas
	return kv.TxnResult{}, nil
}

// countDeep makes or removes the counter of a deep directory. It reads no more keys than the delete of a range may.
func (b *batch) countDeep(directory string, wanted bool) error {
	if b.f.metadata.restore != nil { // its data set has counters too
		return kv.NotApplied(kv.CodeConflict, "a restore is in progress; change the quota of %.200q when it has ended", directory)
	}
	u := kv.Usage{Directory: directory}
	if wanted {
		if err := b.flush(); err != nil { // the keys of earlier commands must be in the store
			return err
		}
		im := mvcc.Image{Reader: b.view.image.Reader, State: b.f.state}
		list, _, err := im.ReadUsage(request.UsageQuery{Directory: directory, Limit: 1}, nil, b.f.metadata.settings.RevisionKeys())
		if err != nil {
			return err
		}
		u = append(list, u)[0]
	}
	return b.f.directories.Reset(b.view.image.Reader, u)
}

// Quotas returns all quotas in the order of the directories.
func (rd *Reader) Quotas() []kv.DirectoryQuota { return rd.pub.Load().sortedQuotas() }

func (m *metadata) sortedQuotas() []kv.DirectoryQuota {
	quotas := m.quotas
	list := make([]kv.DirectoryQuota, 0, len(quotas))
	for _, name := range slices.Sorted(maps.Keys(quotas)) {
		list = append(list, kv.DirectoryQuota{Directory: name, Quota: quotas[name]})
	}
	return list
}
