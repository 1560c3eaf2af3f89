package fsm

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/settkv/sett/kv"
)

// The flags of an entry of a RestoreLoad. All but the first need feature level 2.
const (
	restoredDeleted = 1 << iota
	restoredLeased
	restoredExact // the entry has its revisions, and its lease can be renewed
	restoredFlags = 1<<iota - 1
)

// maxOwnerBytes bounds the owner of a restored lease, which is the name of a token.
const maxOwnerBytes = 1 << 10

// RestoreLoad is a command that adds entries of a backup to a restore.
type RestoreLoad struct {
	// Exact makes the entries keep their revisions, and their leases renewable. The restore must end with EncodeRestoreExact.
	Exact bool

	e       encoder
	empty   int
	entries int
}

// NewRestoreLoad returns the command number seq, from 0, of a restore. It has no entries yet. bytes is the expected size.
func NewRestoreLoad(id, seq uint64, bytes int) *RestoreLoad {
	e := encodeRestore(restoreLoad, id, bytes)
	e.uvarint(seq)
	return &RestoreLoad{e: e, empty: len(e.b)}
}

// Command returns the encoded command.
func (l *RestoreLoad) Command() []byte { return l.e.b }

// Bytes returns the size of the entries.
func (l *RestoreLoad) Bytes() int { return len(l.e.b) - l.empty }

// Entries returns the number of entries.
func (l *RestoreLoad) Entries() int { return l.entries }

// Add adds an entry. It returns an error if the entry can't be stored.
func (l *RestoreLoad) Add(en *kv.BackupEntry) error {
	it := &en.Item
	ms := millis(it.ExpiresAt)
	leased := it.Lease != 0 && !en.Deleted
	if err := validateEntry(en, ms, l.Exact); err != nil {
		return err
	}
	l.entries++
	e := &l.e
	e.flags(en.Deleted, leased, l.Exact)
	e.string(it.Key)
	if en.Deleted {
		return nil
	}
	e.uvarint(it.Version)
	e.string(it.ContentType)
	e.uvarint(ms)
	e.bytes(it.Value)
	if leased {
		e.lease(it.Lease)
		e.uvarint(uint64(en.LeaseTTL.Milliseconds()))
		e.string(en.LeaseOwner)
	}
	if l.Exact {
		e.uvarint(uint64(it.CreateRevision), uint64(it.ModRevision))
	}
	return nil
}

// validateEntry is validateRestored for an entry, which may have a lease, or be a lease without a key.
func validateEntry(en *kv.BackupEntry, expires uint64, exact bool) error {
	it := &en.Item
	switch {
	case en.Deleted:
	case it.Lease != 0 && (kv.CheckLeaseTTL(en.LeaseTTL) != nil || len(en.LeaseOwner) > maxOwnerBytes || expires != 0):
		return kv.NotApplied(kv.CodeInvalidArgument, "the backup contains the lease %s, whose time to live or owner is out of range, or whose key has an expiry too", it.Lease)
	case it.Lease != 0 && it.Key == "":
		return nil
	case exact && (it.CreateRevision < firstRevision || it.CreateRevision > it.ModRevision):
		return kv.NotApplied(kv.CodeInvalidArgument, "the backup contains a key that was created at revision %d and changed at revision %d", it.CreateRevision, it.ModRevision)
	}
	return validateRestored(it, expires)
}

func validateRestored(it *kv.Item, expires uint64) error {
	switch {
	case it.Key == "" || len(it.Key) > maxKeyBytes:
		return kv.NotApplied(kv.CodeInvalidArgument, "the backup contains a key of %d bytes; keys have 1 to %d", len(it.Key), maxKeyBytes)
	case len(it.Value) > kv.MaxValueBytesBound:
		return kv.NotApplied(kv.CodeTooLarge, "the backup contains a value of %d bytes, more than %d", len(it.Value), kv.MaxValueBytesBound)
	case len(it.ContentType) > maxContentTypeBytes || expires > maxExpiresAt:
		return kv.NotApplied(kv.CodeInvalidArgument, "the backup contains a key whose content type or expiry is out of range")
	}
	return nil
}

// restoredEntry decodes an entry of a RestoreLoad. rec is nil for a deletion. The record holds the whole value, however
// long it is. l describes its lease, if it has one. key is empty for a lease without keys.
func (d *decoder) restoredEntry() (key string, rec *record, l *lease) {
	flags := d.flags(restoredFlags)
	key = d.string()
	if flags&restoredDeleted != 0 {
		return key, nil, nil
	}
	rec = &record{version: min(d.uvarint(), kv.MaxRestoredCount), contentType: d.string(), expires: d.uvarint(), value: d.bytes()}
	exact := flags&restoredExact != 0
	var en kv.BackupEntry
	if flags&restoredLeased != 0 {
		rec.lease = d.lease()
		l = &lease{ttl: d.uvarint(), owner: d.string(), final: !exact}
		en.LeaseTTL, en.LeaseOwner = time.Duration(l.ttl)*time.Millisecond, l.owner
		if rec.lease == 0 || l.ttl > uint64(kv.MaxLeaseTTL.Milliseconds()) {
			d.fail()
		}
	}
	if exact {
		rec.create, rec.mod = d.revision(), d.revision()
	}
	en.Item = kv.Item{Key: key, Value: rec.value, ContentType: rec.contentType, Lease: rec.lease, CreateRevision: rec.create, ModRevision: rec.mod}
	if d.err == nil && validateEntry(&en, rec.expires, exact) != nil {
		d.fail()
	}
	return key, rec, l
}

// load writes entries into the data set of a restore. Unless it is exact, a restored record has no revision of its own,
// because the revision of the switch is not known yet. A rejection ends the restore.
func (b *batch) load(was *restoring, d *decoder) (rejection *kv.Error, err error) {
	r := *was // readers of the metadata hold the old one
	// No restored revision is above that of the switch, so each counts as 0 in the digest.
	r.digest.base = math.MaxUint64
	leases := leaseTable{r: b.view.image.r, set: r.set}
	// A key of several files can occur more than once. The last entry counts, because a commit may change a key only once.
	entries := map[string]*record{}
	var keys []string
	for len(d.b) > 0 {
		key, rec, l := d.restoredEntry()
		if d.err != nil {
			return nil, d.err
		}
		if l != nil {
			if err := b.loadLease(&leases, rec.lease, l); err != nil {
				return nil, err
			}
		}
		if _, ok := entries[key]; !ok && key != "" {
			keys = append(keys, key)
		}
		entries[key] = rec
	}
	counters, staged := directories{set: r.set}, image{r: b.view.image.r} // its base is 0
	for _, key := range keys {
		old, err := staged.get(r.set.currentKey(key))
		if err != nil {
			return nil, err
		}
		rec := entries[key]
		if rec != nil && rec.expires != 0 && rec.expires < b.f.state.clock {
			rec = nil // the key has expired since the backup
		}
		b.loadRecord(&r, key, old, rec)
		r.set.indexLease(b.w, key, old, rec)
		if err := cmp.Or(counters.count(b.view.image.r, key, old, rec), leases.count(key, old, rec)); err != nil {
			return nil, err
		}
	}
	if rejection, err = checkLoadedLeases(&leases, &b.f.metadata.settings); err != nil || rejection != nil {
		b.endRestore()
		return rejection, err
	}
	leased, err := leases.write(b.w)
	r.live += leased + counters.write(b.w)
	r.next++
	b.restoring(&r)
	return nil, err
}

// loadLease adds a lease to the table of a restore. The last entry of a lease decides its time to live and its owner.
func (b *batch) loadLease(t *leaseTable, id kv.LeaseID, l *lease) error {
	s, err := t.slot(id)
	if err != nil {
		return err
	}
	if s.cur != nil {
		l.keys, l.keyBytes = s.cur.keys, s.cur.keyBytes
	}
	l.start(b.at, b.f.state.clock)
	t.replace(s, l)
	return nil
}

// checkLoadedLeases rejects leases that exceed the limits of a grant or a put. etcd has no such limits.
func checkLoadedLeases(t *leaseTable, settings *kv.ClusterSettings) (*kv.Error, error) {
	keys, bytes := limitsOf(settings).ofLease()
	for _, id := range slices.Sorted(maps.Keys(t.slots)) { // every node must name the same lease
		if l := t.slots[id].cur; int64(l.keys) > keys || int64(l.keyBytes) > bytes {
			return kv.NotApplied(kv.CodeTooLarge, "the lease %s has more than %d keys, or more than %d bytes of keys; spread them over several leases",
				id, keys, bytes), nil
		}
	}
	n, err := t.size()
	if n > maxLeases {
		return kv.NotApplied(kv.CodeTooLarge, "the data has more than %d leases; revoke some of them", maxLeases), err
	}
	return nil, err
}

// loadRecord replaces the record old of a key by rec, which holds its whole value. Either may be nil.
func (b *batch) loadRecord(r *restoring, key string, old, rec *record) {
	w := b.w
	if old != nil {
		r.keys--
		r.live -= old.cost(key)
		for _, u := range old.runs {
			for i := range u.count {
				w.Delete(r.set.pieceKey(u.piece(i)))
			}
		}
		if old.inPieces() {
			r.live -= old.size
		}
		if old.expires != 0 && (rec == nil || rec.expires != old.expires) {
			w.Delete(r.set.expiryKey(old.expires, key))
		}
		r.digest.replace(key, old, nil)
	}
	if rec == nil {
		if old != nil {
			w.Delete(r.set.currentKey(key))
		}
		return
	}
	rec.size = uint64(len(rec.value))
	if rec.inPieces() {
		pieces, data := fresh{}, rec.value
		rec.value, rec.size = nil, 0
		r.values++
		pieces.store(rec, data, 0, r.values)
		for p, piece := range pieces {
			w.Set(r.set.pieceKey(p), piece)
		}
		r.live += rec.size
	}
	r.keys++
	r.live += rec.cost(key)
	r.digest.add(key, rec)
	w.Set(r.set.currentKey(key), encodeRecord(rec))
	if rec.expires != 0 {
		w.Set(r.set.expiryKey(rec.expires, key), nil)
	}
}
