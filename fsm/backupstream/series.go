package backupstream

import (
	"cmp"
	"context"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/results"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
)

// seriesBytes is the size at which a file of a series ends. The standby keeps a file in memory until it has verified
// the checksum.
const seriesBytes = 512 << 10

// Series opens the files that a standby has asked for, one after another. Only one goroutine may use it.
type Series struct {
	o      *Opener
	q      role.Query
	node   string
	memory *budget.Hold
	// next is the key in the index of stored results at which the next file begins.
	next []byte
	// keys is open from the first file of the part digests until Close.
	keys kv.Backup
	// setups counts the changes of access and settings.
	setups   uint64
	access   Access
	settings kv.ClusterSettings
}

// Series returns the files for q. node is the name for the headers, and memory admits the values.
func (o *Opener) Series(q role.Query, node string, memory *budget.Hold) *Series {
	return &Series{o: o, q: q, node: node, memory: memory, next: mvcc.ResultTimeKey(q.Known, "")}
}

// Next opens the next file, which the caller must close.
func (s *Series) Next(ctx context.Context) (Stream, error) {
	switch s.q.Part {
	case role.PartChanges:
		return s.journal(ctx)
	case role.PartDigests:
		return s.digest(ctx)
	case role.PartLeases:
		return s.leases(ctx)
	case role.PartKeys, role.PartCopy:
		return s.full()
	}
	return s.withoutKeys(ctx)
}

// Close ends the series. It is idempotent.
func (s *Series) Close() {
	if s.keys != nil {
		s.keys.Close()
	}
}

// withoutKeys returns a file of the parts head, setup and results.
func (s *Series) withoutKeys(ctx context.Context) (b Stream, err error) {
	state := s.o.r.State() // first, so that the image has all that the manifest's log index stands for
	im, err := s.o.r.ImageAt(s.q.Revision)
	if err != nil {
		return b, err
	}
	defer im.Close()
	file := &listedBackup{header: kv.BackupHeader{
		ClusterID: state.ClusterID, Node: s.node, CreatedAt: state.Now, Revision: im.Rev, Keys: im.State.Keys,
	}}
	b.Backup = file
	switch {
	case s.q.Part == role.PartSetup:
		// Unlike a backup, a standby gets the hashes of users, who may have a token beside their password.
		setup := state.setup()
		b.Manifest, err = dated(manifest.Manifest{Setup: setup, SetupSum: setup.Sum()}, im, state)
		if b.Manifest.SetupSum == s.q.Known {
			b.Manifest.Setup = nil
		}
	case s.q.Part == role.PartResults:
		b.Manifest, err = dated(b.Manifest, im, state)
		err = cmp.Or(err, s.addResults(im, file))
		b.More = s.next != nil
	case !im.Newest():
		im.Close() // an install waits for it
		file.header.Keys, err = s.o.r.Count(ctx, s.q.Revision)
	}
	return b, s.o.r.FailIfCorrupt(err)
}

func (s *Series) addResults(im *mvcc.Image, file *listedBackup) (err error) {
	s.next, err = results.Export(im.Reader, s.next, seriesBytes, func(key string, r role.Result) {
		it := kv.Item{Key: key, Value: r, CreateRevision: im.Rev, ModRevision: im.Rev, Version: 1}
		file.entries = append(file.entries, kv.BackupEntry{Item: it})
	})
	return err
}

func (s *Series) full() (Stream, error) {
	b, err := s.o.Open(Options{
		Node: s.node, Memory: s.memory, Revision: s.q.Revision,
		Leases: s.q.Part == role.PartCopy || s.q.Part == role.PartLeases,
	})
	if err != nil {
		return b, err
	}
	if s.q.Part == role.PartLeases {
		b.Backup = leasesOnly{b.Backup}
	}
	b.Manifest.Corrections = s.o.r.State().Corrections
	b.Backup = clock.ShiftExpiry(b.Backup, b.Manifest.Corrections.Skew())
	return b, nil
}

func (s *Series) journal(ctx context.Context) (Stream, error) {
	b, err := s.o.Open(Options{Node: s.node, Memory: s.memory, Since: s.q.Revision, Journal: true, forStandby: true})
	if err != nil {
		return b, err
	}
	s.q.Revision = b.Header().Revision
	// A commit can be read a moment before its tokens are published.
	if err := s.o.r.WaitRevision(ctx, s.q.Revision); err != nil {
		b.Close()
		return Stream{}, err
	}
	if state := s.o.r.State(); state.Access != s.access || state.Settings != s.settings {
		s.access, s.settings = state.Access, state.Settings
		s.setups++
	}
	b.Manifest.SetupSum = s.setups
	return b, nil
}

// leasesOnly ends a backup before its first key.
type leasesOnly struct{ kv.Backup }

func (b leasesOnly) Next() bool { return b.Backup.Next() && b.Entry().Item.Key == "" }

// listedBackup has its entries in memory.
type listedBackup struct {
	header  kv.BackupHeader
	entry   kv.BackupEntry
	entries []kv.BackupEntry
}

func (b *listedBackup) Header() kv.BackupHeader { return b.header }
func (b *listedBackup) Entry() *kv.BackupEntry  { return &b.entry }
func (b *listedBackup) Err() error              { return nil }
func (b *listedBackup) Close()                  {}

func (b *listedBackup) Next() bool {
	if len(b.entries) == 0 {
		return false
	}
	b.entry, b.entries = b.entries[0], b.entries[1:]
	return true
}
