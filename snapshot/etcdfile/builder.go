package etcdfile

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/internal/storage/scratch"
	"github.com/settkv/sett/kv"
)

const (
	// MemoryBytes is the memory of a Builder or a Snapshot, besides users and roles, and 32 bytes for each 4 MiB of data.
	MemoryBytes = 3 * runBytes
	// recordBytes estimates what a key takes in the scratch file besides its name and its value.
	recordBytes = 48
	// These are etcd's limit of a lease, and its defaults of --max-request-bytes and --quota-backend-bytes.
	maxLeaseSeconds     = 9_000_000_000
	defaultRequestBytes = 3 << 19
	defaultQuotaBytes   = 2 << 30
	// firstExpiryLease is far from the ids that people choose.
	firstExpiryLease = 0x5e77 << 48
	// valueField is the number of KeyValue.Value.
	valueField = 5
)

// Builder collects the content of a snapshot. Only one goroutine may use it. The caller must close it.
type Builder struct {
	rev             kv.Revision
	now             time.Time
	scratch         *scratch.File
	changes, leases sorter
	newest          kv.Revision // of the changes
	buf             []byte
	// A key that expires in n seconds gets the lease expiryLease+n. No other lease has an id in that range.
	expiryLease int64
	member      *Member // nil for a snapshot

	typed, expiring, owned, big int // counts for the notes
}

// NewBuilder begins a snapshot of the backup with the header h, at the cluster's time now. It fails with the code disk-full
// if the disk lacks space for the data.
func NewBuilder(h kv.BackupHeader, now time.Time, disk Disk) (*Builder, error) {
	if err := disk.check(int64(h.Bytes + h.Keys*recordBytes)); err != nil {
		return nil, err
	}
	s, err := scratch.Open(disk.Dir)
	if err != nil {
		return nil, err
	}
	empty := sorter{disk: disk, scratch: s}
	return &Builder{
		rev: h.Revision, now: now, scratch: s, changes: empty, leases: empty, expiryLease: firstExpiryLease,
	}, nil
}

// For makes the result the database of a member. Call it before Add.
func (b *Builder) For(m *Member) { b.member, b.now = m, b.now.Truncate(time.Second) }

// Close frees the disk space, and makes the Snapshot fail. Any goroutine may call it, also repeatedly.
func (b *Builder) Close() { _ = b.scratch.Close() } // its content is of no use any more

// Add adds a lease, a key, or a deletion of the snapshot's revision. All leases must come before the keys, as entries without a
// key, in the unsigned order of their ids. Add keeps nothing of e.
func (b *Builder) Add(e *kv.BackupEntry) error {
	it := &e.Item
	if it.Key == "" {
		if id := int64(it.Lease); id >= b.expiryLease && id-b.expiryLease <= maxLeaseSeconds {
			b.expiryLease = id + 1
		}
		count(&b.owned, e.LeaseOwner != "")
		return b.addLease(int64(it.Lease), seconds(e.LeaseTTL))
	}
	change := mvccpb.KeyValue{Key: []byte(it.Key)}
	if !e.Deleted {
		change.CreateRevision, change.ModRevision, change.Version, change.Lease = int64(it.CreateRevision), int64(it.ModRevision), int64(it.Version), int64(it.Lease)
	}
	if count(&b.expiring, !it.ExpiresAt.IsZero()) {
		left := seconds(it.ExpiresAt.Sub(b.now))
		change.Lease = b.expiryLease + left
		if b.member != nil { // all members need the same id, although their clocks have stopped at different times
			change.Lease = b.expiryLease + seconds(it.ExpiresAt.Sub(time.Unix(0, 0)))
		}
		if err := b.addLease(change.Lease, left); err != nil {
			return err
		}
	}
	count(&b.typed, it.ContentType != "")
	count(&b.big, len(it.Key)+len(it.Value) > defaultRequestBytes)
	var err error
	if b.buf, err = (proto.MarshalOptions{}).MarshalAppend(b.buf[:0], &change); err != nil {
		return err
	}
	if len(it.Value) > 0 { // it comes last, so that a big one needs no copy
		b.buf = protowire.AppendVarint(protowire.AppendTag(b.buf, valueField, protowire.BytesType), uint64(len(it.Value)))
	}
	b.newest = max(b.newest, it.ModRevision)
	return b.changes.add(head{order: uint64(it.ModRevision), deleted: e.Deleted}, b.buf, it.Value)
}

// count adds one to n if cond holds, and returns cond.
func count(n *int, cond bool) bool {
	if cond {
		*n++
	}
	return cond
}

// seconds rounds d up to the time of a lease of etcd.
func seconds(d time.Duration) int64 {
	return int64((min(max(d, 1), maxLeaseSeconds*time.Second) + time.Second - 1) / time.Second)
}

// addLease adds the message of a stored lease, whose fields are the id and the granted time. It may be repeated.
func (b *Builder) addLease(id, seconds int64) error {
	b.buf = binary.AppendUvarint(append(binary.AppendUvarint(append(b.buf[:0], 1<<3), uint64(id)), 2<<3), uint64(seconds))
	return b.leases.add(head{order: uint64(id)}, b.buf, nil)
}

// Finish returns the snapshot, with users and roles. It is valid until the Builder is closed.
func (b *Builder) Finish(auth Auth) (*Snapshot, error) {
	// etcdutl takes the revision from the last change. If that is not known, a deletion of the empty key stands for it, which no
	// client can read or watch.
	if b.newest < b.rev && b.rev > 1 {
		if err := b.changes.add(head{order: uint64(b.rev), deleted: true}, nil, nil); err != nil {
			return nil, err
		}
	}
	if err := cmp.Or(b.changes.finish(), b.leases.finish()); err != nil {
		return nil, err
	}
	s := &Snapshot{b: b, auth: auth}
	counter := pager{next: firstPage}
	var err error
	s.root, err = s.writeBuckets(&counter)
	s.pages = counter.next
	s.Notes = b.notes(s.Size())
	return s, err
}

func (b *Builder) notes(size int64) (notes []string) {
	for _, n := range []struct {
		count int
		text  string
	}{
		{b.typed, "keys have lost their content type, which etcd can't store"},
		{b.expiring, "keys with a TTL have a lease instead, for the time that was left; it counts from the start of etcd"},
		{b.owned, "leases have lost their owner, so every user of etcd may renew them"},
		{b.big, "keys are bigger than 1.5 MiB; raise etcd's --max-request-bytes to write them again"},
	} {
		if n.count > 0 {
			notes = append(notes, fmt.Sprintf("%d %s", n.count, n.text))
		}
	}
	if size > defaultQuotaBytes {
		notes = append(notes, fmt.Sprintf("the database has %d bytes; raise etcd's --quota-backend-bytes above that, or it accepts no writes", size))
	}
	return notes
}
