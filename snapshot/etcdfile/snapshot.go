package etcdfile

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
)

// Snapshot is a snapshot that is ready to be written.
type Snapshot struct {
	// Notes say what etcd can't hold and what became of it, in a sentence each.
	Notes []string

	b           *Builder
	auth        Auth
	root, pages uint64
}

// Size returns the size of the database. The file has its SHA-256 too.
func (s *Snapshot) Size() int64 { return int64(s.pages) * pageBytes }

// Write writes the file, in pieces of at most 64 KiB. The SHA-256 is the last piece, and is missing after a failure.
func (s *Snapshot) Write(w io.Writer) error {
	sum := sha256.New()
	if err := s.WriteDatabase(io.MultiWriter(sum, w)); err != nil {
		return err
	}
	_, err := w.Write(sum.Sum(nil))
	return err
}

// WriteDatabase is Write without the SHA-256.
func (s *Snapshot) WriteDatabase(w io.Writer) error {
	p := pager{out: bufio.NewWriterSize(w, bufferBytes)}
	if err := p.start(s.root, s.pages); err != nil {
		return err
	}
	if _, err := s.writeBuckets(&p); err != nil {
		return err
	}
	return p.out.Flush()
}

// writeBuckets writes all pages from firstPage on, and returns the root.
func (s *Snapshot) writeBuckets(p *pager) (root uint64, err error) {
	number := func(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
	// etcd knows the schema of 3.5 by its term. etcdutl replaces both numbers.
	meta := entries{ConsistentIndex: number(1), Term: number(1)}
	if rev := uint64(s.b.rev); rev > 1 {
		meta[ScheduledCompaction], meta[FinishedCompaction] = ChangeKey(rev, 0), ChangeKey(rev, 0)
	}
	auth := entries{AuthEnabled: {0}, AuthRevision: number(max(1, s.auth.Revision))}
	if s.auth.Enabled {
		auth[AuthEnabled] = []byte{1}
	}
	users, badUser := byName(s.auth.Users)
	roles, badRole := byName(s.auth.Roles)
	if err := cmp.Or(badUser, badRole); err != nil {
		return 0, err
	}
	none := entries{}.fill
	buckets := map[string]func(*tree) error{
		KeyBucket: s.fillKeys, LeaseBucket: s.fillLeases, MetaBucket: meta.fill, AuthBucket: auth.fill, UsersBucket: users.fill, RolesBucket: roles.fill,
		MembersBucket: none, "members_removed": none, "cluster": none, "alarm": none,
	}
	if m := s.b.member; m != nil {
		meta[ConsistentIndex], meta[Term] = number(m.Index), number(m.Term)
		buckets[MembersBucket] = m.bucket().fill
	}
	roots := entries{}
	for _, name := range slices.Sorted(maps.Keys(buckets)) {
		page, err := writeTree(&tree{pager: p}, buckets[name])
		if err != nil {
			return 0, err
		}
		roots[name] = le.AppendUint64(le.AppendUint64(nil, page), 0)
	}
	return writeTree(&tree{pager: p, flags: bucketElement}, roots.fill)
}

func writeTree(t *tree, fill func(*tree) error) (root uint64, err error) {
	if err := fill(t); err != nil {
		return 0, err
	}
	return t.finish()
}

func (s *Snapshot) fillKeys(t *tree) error {
	var rev, position uint64
	return s.b.changes.each(t.out != nil, func(h head, body io.Reader) error {
		if position++; h.order != rev {
			rev, position = h.order, 0
		}
		key := ChangeKey(rev, position)
		if h.deleted {
			key = append(key, Tombstone)
		}
		return t.put(key, sized{body, int(h.size)})
	})
}

func (s *Snapshot) fillLeases(t *tree) error {
	var last uint64
	return s.b.leases.each(t.out != nil, func(h head, body io.Reader) (err error) {
		if h.order != last {
			err = t.put(binary.BigEndian.AppendUint64(nil, h.order), sized{body, int(h.size)})
		} else if t.out != nil { // keys that expire in the same second share a lease
			_, err = io.CopyN(io.Discard, body, int64(h.size))
		}
		last = h.order
		return err
	})
}

// entries is the content of a small bucket.
type entries map[string][]byte

func (e entries) fill(t *tree) error {
	for _, key := range slices.Sorted(maps.Keys(e)) {
		if err := t.put([]byte(key), sized{bytes.NewReader(e[key]), len(e[key])}); err != nil {
			return err
		}
	}
	return nil
}

// named is a user or a role.
type named interface {
	proto.Message
	GetName() []byte
}

func byName[M named](list []M) (e entries, err error) {
	e = entries{}
	for _, m := range list {
		if e[string(m.GetName())], err = proto.Marshal(m); err != nil {
			return nil, err
		}
	}
	return e, nil
}
