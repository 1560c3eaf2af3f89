package etcd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/internal/storage/scratch"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
)

const (
	// sectorBytes divides the size of every bbolt file. A snapshot is such a file followed by its SHA-256.
	sectorBytes = 512
	// maxMessageBytes is a length that only a corrupt page can have.
	maxMessageBytes = 4 * kv.MaxValueBytesBound
)

// file reads a bbolt file of etcd.
type file struct {
	path    string
	tempDir string
	in      *os.File
	db      *bbolt.DB
	tx      *bbolt.Tx
	changes *bbolt.Bucket
	rev     kv.Revision
	state   State // load reads it from the file unless it is set

	// The file has the keys in the order of their changes. index maps each to the revision of its last change.
	index  *scratch.Index
	reader *engine.Reader
	sorted *engine.Iterator
}

// Open returns the data in a snapshot of etcdctl snapshot save, or in the file member/snap/db of a stopped member. Keys and
// values must fit limits. Open reads the whole file, and sorts the keys, without their values, in a temporary directory.
func Open(ctx context.Context, path string, limits kv.ClusterSettings) (*Source, error) {
	return (&file{path: path}).source(ctx, limits)
}

// OpenAt is like Open, but returns the file's data in a state that is the file's or a later one. It accepts all keys
// and values that any cluster can hold. Its temporary directory lies in tempDir, unless that is "".
func OpenAt(ctx context.Context, path, tempDir string, state State) (*Source, error) {
	return (&file{path: path, tempDir: tempDir, state: state}).source(ctx, bounds)
}

func (f *file) source(ctx context.Context, limits kv.ClusterSettings) (*Source, error) {
	s := newSource(f, limits)
	if err := f.guard(func() error { return f.load(ctx, s) }); err != nil {
		f.close()
		return nil, err
	}
	return s, nil
}

// guard calls read, and names the file in its error. bbolt trusts the pages that it maps, so a corrupt one causes a panic or
// a memory fault, which guard turns into an error.
func (f *file) guard(read func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = corrupt("a page can't be read (%v)", cause)
		}
		if err != nil {
			err = fmt.Errorf("read %s: %w", f.path, err)
		}
	}()
	return read()
}

func corrupt(format string, args ...any) error {
	return fmt.Errorf("the file is truncated or corrupt: %s; copy it again, or save a new one with etcdctl snapshot save", fmt.Sprintf(format, args...))
}

// load opens the file, and prepares s.
func (f *file) load(ctx context.Context, s *Source) (err error) {
	if err := f.open(ctx); err != nil {
		return err
	}
	if f.state.Revision == 0 {
		f.state, err = f.readState()
		if err != nil {
			return err
		}
	}
	s.header.Revision, s.auth = f.state.Revision, f.state.Auth
	for id, seconds := range f.state.Leases {
		s.leases[id] = lease{seconds: seconds}
	}
	return f.sortKeys(ctx)
}

// open opens and checks the file, and finds its revision.
func (f *file) open(ctx context.Context) (err error) {
	f.in, err = openRegular(f.path)
	if err != nil {
		return err
	}
	size, err := verify(ctx, f.in)
	if err != nil {
		return err
	}
	f.db, err = bbolt.Open(f.path, 0, &bbolt.Options{
		ReadOnly: true, Timeout: time.Second, OpenFile: func(string, int, os.FileMode) (*os.File, error) { return f.in, nil },
	})
	if errors.Is(err, bolterrors.ErrTimeout) {
		return ErrInUse
	}
	if err != nil {
		return corrupt("%v", err)
	}
	if f.tx, err = f.db.Begin(false); err != nil {
		return err
	}
	if f.tx.Size() > size {
		return corrupt("it has %d of %d bytes", size, f.tx.Size())
	}
	if err := f.checkPages(); err != nil {
		return err
	}
	if f.changes = f.tx.Bucket([]byte(etcdfile.KeyBucket)); f.changes == nil || f.tx.Bucket([]byte(etcdfile.MetaBucket)) == nil {
		return errors.New(`it is a bbolt database, but not one of etcd 3: it lacks the bucket "key" or "meta"`)
	}
	// A compaction may have removed the newest changes, if they were deletions.
	f.rev = max(1, f.compacted())
	if last, _ := f.changes.Cursor().Last(); last != nil {
		rev, _, err := parseChangeKey(last)
		f.rev = max(f.rev, rev)
		return err
	}
	return nil
}

func (f *file) compacted() kv.Revision {
	return kv.Revision(max(f.number(etcdfile.FinishedCompaction), f.number(etcdfile.ScheduledCompaction)))
}

func parseChangeKey(k []byte) (rev kv.Revision, deleted bool, err error) {
	deleted = len(k) == etcdfile.ChangeKeyBytes+1 && k[etcdfile.ChangeKeyBytes] == etcdfile.Tombstone
	if len(k) != etcdfile.ChangeKeyBytes && !deleted || k[8] != '_' {
		return 0, false, corrupt("a change has no valid revision")
	}
	return kv.Revision(binary.BigEndian.Uint64(k)), deleted, nil
}

// checkPages checks the tree of the buckets, and then those of the buckets that are read.
func (f *file) checkPages() error {
	p := pages{in: f.in, pageBytes: uint64(f.db.Info().PageSize), left: uint64(f.tx.Size())}
	err := p.walkTree(uint64(f.tx.Cursor().Bucket().Root()), 0, nil)
	for _, name := range []string{
		etcdfile.KeyBucket, etcdfile.LeaseBucket, etcdfile.MetaBucket, etcdfile.MembersBucket, etcdfile.AuthBucket, etcdfile.UsersBucket, etcdfile.RolesBucket,
		alarmBucket,
	} {
		if err != nil {
			return err
		}
		if b := f.tx.Bucket([]byte(name)); b != nil && b.Root() != 0 { // a small bucket has no page of its own
			err = p.walkTree(uint64(b.Root()), 0, nil)
		}
	}
	return err
}

func openRegular(path string) (*os.File, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // opening a pipe would block
		return nil, errors.New("it is a directory or a pipe; name a snapshot, or the file member/snap/db in etcd's data directory")
	}
	in, err := os.Open(path)
	return in, errors.Unwrap(err) // guard adds the path
}

// verify checks that in is a bbolt file, and its SHA-256 if it has one. It returns the size without that.
func verify(ctx context.Context, in *os.File) (size int64, err error) {
	info, err := in.Stat()
	if err != nil {
		return 0, err
	}
	defer context.AfterFunc(ctx, func() { _ = in.Close() })() // this ends the reading
	head := make([]byte, sectorBytes)
	n, err := in.ReadAt(head, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	if k := format.OfBytes(head[:n]); k != format.Etcd {
		return 0, errors.New("it is not a snapshot of etcd, but " + cmp.Or(k.Advice(), "in an unknown format"))
	}
	size = info.Size()
	switch size % sectorBytes {
	case 0:
		return size, nil
	case sha256.Size:
		size -= sha256.Size
	default:
		return 0, corrupt("no snapshot has %d bytes", size)
	}
	h, want := sha256.New(), make([]byte, sha256.Size)
	if _, err := io.Copy(h, io.NewSectionReader(in, 0, size)); err != nil {
		return 0, err
	}
	if _, err := in.ReadAt(want, size); err != nil {
		return 0, err
	}
	if !bytes.Equal(h.Sum(nil), want) {
		return 0, corrupt("it does not match its SHA-256")
	}
	return size, nil
}

// each calls do for the entries of a bucket, which may be missing. It checks their order, which a corrupt page can break.
func (f *file) each(bucket string, do func(k, v []byte) error) error {
	b := f.tx.Bucket([]byte(bucket))
	if b == nil {
		return nil
	}
	var last []byte
	return b.ForEach(func(k, v []byte) error {
		if bytes.Compare(k, last) <= 0 {
			return corrupt("its entries are out of order")
		}
		last = k
		return do(k, v)
	})
}

func (f *file) readLeases(leases map[kv.LeaseID]int64) error {
	return f.each(etcdfile.LeaseBucket, func(_, v []byte) error {
		// The message of a stored lease is part of etcd's server. This one has the same first two fields, of which the second
		// is the granted time there.
		var l pb.LeaseCheckpoint
		if err := decode(v, &l); err != nil || l.ID == 0 {
			return corrupt("a lease can't be decoded")
		}
		leases[kv.LeaseID(l.ID)] = l.Remaining_TTL
		return nil
	})
}

// readAuth reads users and roles with a function like file.each.
func readAuth(each func(bucket string, do func(k, v []byte) error) error) (a etcdfile.Auth, err error) {
	err = each(etcdfile.AuthBucket, func(k, v []byte) error {
		switch {
		case string(k) == etcdfile.AuthEnabled:
			a.Enabled = bytes.Equal(v, []byte{1})
		case string(k) == etcdfile.AuthRevision && len(v) == 8:
			a.Revision = binary.BigEndian.Uint64(v)
		}
		return nil
	})
	if err != nil {
		return a, err
	}
	read := func(v []byte, m proto.Message) error {
		if decode(v, m) != nil {
			return corrupt("a user or a role can't be decoded")
		}
		return nil
	}
	err = each(etcdfile.UsersBucket, func(_, v []byte) error {
		a.Users = append(a.Users, &authpb.User{})
		return read(v, a.Users[len(a.Users)-1])
	})
	if err != nil {
		return a, err
	}
	err = each(etcdfile.RolesBucket, func(_, v []byte) error {
		a.Roles = append(a.Roles, &authpb.Role{})
		return read(v, a.Roles[len(a.Roles)-1])
	})
	return a, err
}

// decode decodes a message of the file. It rejects a length that only a corrupt page can have before it allocates memory.
func decode(v []byte, m proto.Message) error {
	if len(v) > maxMessageBytes {
		return fmt.Errorf("it has %d bytes", len(v))
	}
	return proto.Unmarshal(v, m)
}

// eachChange calls do with each change and its key in the file, oldest first.
func (f *file) eachChange(do func(k []byte, c Change) error) error {
	return f.each(etcdfile.KeyBucket, func(k, v []byte) error {
		rev, deleted, err := parseChangeKey(k)
		// An empty entry only marks a revision, as after etcdutl snapshot restore --bump-revision. No compaction removes it.
		if err != nil || len(v) == 0 {
			return err
		}
		var item mvccpb.KeyValue
		if err := decode(v, &item); err != nil || !deleted && kv.Revision(item.ModRevision) != rev {
			return corrupt("a change of revision %d can't be decoded", rev)
		}
		if deleted {
			return do(k, Change{rev, string(item.Key), nil})
		}
		return do(k, Change{rev, string(item.Key), &item})
	})
}

// inMemory begins a value of the index that names a key of state.Changed. No revision begins with this byte.
const inMemory = "\xff"

// enter records in the index where the item of a change is.
func (f *file) enter(c Change, where []byte) error {
	if c.Item == nil {
		where = nil
	}
	key := c.Key
	if len(key) > kv.MaxKeyBytesBound { // such a key ends the import, unless it is deleted later
		sum := sha256.Sum256([]byte(key))
		key = key[:kv.MaxKeyBytesBound] + string(sum[:])
	}
	return f.index.Set("k"+key, bytes.Clone(where))
}

// sortKeys fills the index.
func (f *file) sortKeys(ctx context.Context) (err error) {
	if f.index, err = scratch.OpenIndex(f.tempDir, "sett-import-"); err != nil {
		return err
	}
	err = f.eachChange(func(k []byte, c Change) error { return errors.Join(f.enter(c, k), ctx.Err()) })
	if err != nil {
		return err
	}
	for key, item := range f.state.Changed {
		if err := f.enter(Change{Key: key, Item: item}, []byte(inMemory+key)); err != nil {
			return err
		}
	}
	if f.reader, err = f.index.Read(); err == nil {
		f.sorted = f.reader.Scan(engine.ScanOptions{Start: []byte("k"), End: []byte("l")})
	}
	return err
}

func (f *file) next() (*mvccpb.KeyValue, error) {
	if !f.sorted.Next() {
		return nil, f.sorted.Err()
	}
	if key, ok := bytes.CutPrefix(f.sorted.Value(), []byte(inMemory)); ok && f.state.Changed[string(key)] != nil {
		return f.state.Changed[string(key)], nil
	}
	item := &mvccpb.KeyValue{}
	return item, f.guard(func() error {
		v := f.changes.Get(f.sorted.Value())
		if v == nil {
			return corrupt("a change can't be found by its revision")
		}
		return decode(v, item)
	})
}

func (f *file) ttl(*mvccpb.KeyValue) (seconds int64, ok bool, err error) { return 0, false, nil }
func (f *file) newest() (kv.Revision, error)                             { return f.state.Revision, nil }

func (f *file) close() {
	if f.sorted != nil {
		f.sorted.Close()
		f.reader.Close()
	}
	if f.index != nil {
		_ = f.index.Close() // a failure leaves only temporary files
	}
	if f.tx != nil {
		_ = f.tx.Rollback() // nothing was written
	}
	if f.db != nil {
		_ = f.db.Close()
	}
	_ = f.in.Close() // it may be nil, or closed by bbolt
}
