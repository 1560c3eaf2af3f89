package fsm

import (
	"cmp"
	"context"

	"github.com/settkv/sett/internal/base/budget"
	"github.com/settkv/sett/internal/base/daytime"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/internal/state/results"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/kv"
)

// supplyBytes is the size at which a file of a series ends. The standby keeps a file in memory until it has verified
// the checksum.
const supplyBytes = 512 << 10

// Supplier opens the files that a standby has asked for, one after another. It is for this module.
type Supplier struct {
	f    *FSM
	q    pair.Query
	node string
	hold *budget.Hold
	// next is the key in the index of stored results at which the next file begins.
	next []byte
	// setups counts the changes of access and settings.
	setups   uint64
	access   Access
	settings kv.ClusterSettings
}

// Supply returns the supplier for q. node is the name for the headers, and h admits the values.
func (f *FSM) Supply(q pair.Query, node string, h *budget.Hold) *Supplier {
	return &Supplier{f: f, q: q, node: node, hold: h, next: mvcc.ResultTimeKey(q.Known, "")}
}

// Next opens the next file, which the caller must close. more reports whether another one is ready.
func (s *Supplier) Next(ctx context.Context) (b manifest.Backup, more bool, err error) {
	switch s.q.Part {
	case pair.PartChanges:
		return s.journal(ctx)
	case pair.PartKeys, pair.PartCopy, pair.PartLeases:
		b, err = s.full()
		return b, false, err
	}
	p := s.f.pub.Load() // first, so that the image has all that the manifest's log index stands for
	im, err := s.f.imageAt(s.q.Revision)
	if err != nil {
		return b, false, err
	}
	defer im.Close()
	file := &listedBackup{header: kv.BackupHeader{
		ClusterID: p.clusterID, Node: s.node, CreatedAt: s.f.createdAt(), Revision: im.Rev, Keys: im.State.Keys,
	}}
	b.Backup = file
	switch {
	case s.q.Part == pair.PartSetup:
		// Unlike a backup, a standby gets the hashes of users, who may have a token beside their password.
		setup := p.setup()
		b.Manifest, err = dated(manifest.Manifest{Setup: setup, SetupSum: setup.Sum()}, im, p)
		if b.Manifest.SetupSum == s.q.Known {
			b.Manifest.Setup = nil
		}
	case s.q.Part == pair.PartResults:
		b.Manifest, err = dated(b.Manifest, im, p)
		err = cmp.Or(err, s.addResults(im, file))
		more = s.next != nil
	case !im.Newest():
		im.Close() // an install waits for it
		file.header.Keys, err = s.count(ctx)
	}
	return b, more, s.f.failIfCorrupt(err)
}

func (s *Supplier) count(ctx context.Context) (uint64, error) {
	l, err := s.f.List(kv.Scan{KeysOnly: true}, s.q.Revision)
	if err != nil {
		return 0, err
	}
	defer l.Close()
	return l.Count(ctx)
}

func (s *Supplier) addResults(im *mvcc.Image, file *listedBackup) (err error) {
	s.next, err = results.Export(im.Reader, s.next, supplyBytes, func(key string, r pair.Result) {
		it := kv.Item{Key: key, Value: r, CreateRevision: im.Rev, ModRevision: im.Rev, Version: 1}
		file.entries = append(file.entries, kv.BackupEntry{Item: it})
	})
	return err
}

func (s *Supplier) full() (b manifest.Backup, err error) {
	q := kv.BackupQuery{ReadOptions: kv.ReadOptions{Revision: s.q.Revision}}
	full, err := s.f.openBackup(q, s.node, backupOptions{hold: s.hold, leases: s.q.Part != pair.PartKeys})
	if err != nil {
		return b, err
	}
	if s.q.Part == pair.PartLeases {
		full = leasesOnly{full}
	}
	b.Manifest.Corrections = s.f.Corrections()
	b.Backup = daytime.ShiftExpiry(full, b.Manifest.Corrections.Skew())
	return b, nil
}

func (s *Supplier) journal(ctx context.Context) (manifest.Backup, bool, error) {
	describe := func(im *mvcc.Image) (manifest.Manifest, error) { return dated(manifest.Manifest{}, im, s.f.pub.Load()) }
	b, more, err := s.f.openJournal(s.q.Revision, s.node, journalOptions{supplyBytes, describe, s.hold})
	if err != nil {
		return b, false, err
	}
	s.q.Revision = b.Header().Revision
	// A commit can be read a moment before its tokens are published.
	if err := s.f.WaitRevision(ctx, s.q.Revision); err != nil {
		b.Close()
		return b, false, err
	}
	if access, settings := s.f.Access(), s.f.Info().Settings; access != s.access || settings != s.settings {
		s.access, s.settings = access, settings
		s.setups++
	}
	b.Manifest.SetupSum = s.setups
	return b, more, nil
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
