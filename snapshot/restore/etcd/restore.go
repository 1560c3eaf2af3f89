package etcd

import (
	"context"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
	"github.com/settkv/sett/snapshot/restore"
)

// Opener begins a reading of etcd, which ends with its context.
type Opener func(context.Context) (*Source, error)

// RestoreSource is the data of etcd. Each Read after the first opens it again.
type RestoreSource struct {
	open   Opener
	report restore.Reporter
	about  restore.Description

	data  *Source      // nil while nothing is open
	stop  func()       // ends the reading of data
	read  bool         // data has been read
	users usersVersion // of the description
}

// usersVersion changes with etcd's users and roles.
type usersVersion struct {
	enabled  bool
	revision uint64
}

func versionOf(auth etcdfile.Auth) usersVersion { return usersVersion{auth.Enabled, auth.Revision} }

// OpenSource reads the revision and the users. The caller must close the Source.
func OpenSource(ctx context.Context, open Opener, report restore.Reporter) (*RestoreSource, error) {
	s := &RestoreSource{open: open, report: report}
	if err := s.reopen(ctx); err != nil {
		return nil, err
	}
	s.describe(s.data.Header().Revision, s.data.Auth())
	return s, nil
}

// NewSource returns the Source of a stopped member in a known state. It calls open only if it is read.
func NewSource(open Opener, state State, report restore.Reporter) *RestoreSource {
	s := &RestoreSource{open: open, report: report}
	s.describe(state.Revision, state.Auth)
	return s
}

// SetupOf converts etcd's users and roles. With an error, only RequiresTokens is set.
func SetupOf(auth etcdfile.Auth) (s *restore.Setup, err error) {
	s = &restore.Setup{RequiresTokens: auth.Enabled}
	s.Access, err = etcdfile.AuthToSett(auth)
	return s, err
}

func (s *RestoreSource) describe(rev kv.Revision, auth etcdfile.Auth) {
	s.about = restore.Description{Format: format.Etcd, Header: restore.HeaderOf(format.Etcd)}
	s.about.Header.Revision, s.users = rev, versionOf(auth)
	s.about.Setup, s.about.SetupErr = SetupOf(auth)
}

func (s *RestoreSource) reopen(ctx context.Context) (err error) {
	s.Close()
	reading, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, stop)()
	s.stop, s.read = stop, false
	s.data, err = s.open(reading)
	if err != nil {
		s.data = nil
		stop()
	}
	return err
}

// Describe implements restore.Source.
func (s *RestoreSource) Describe() restore.Description { return s.about }

// Read implements restore.Source.
func (s *RestoreSource) Read(ctx context.Context, use func(kv.Backup) error) error {
	if s.data == nil || s.read {
		if err := s.reopen(ctx); err != nil {
			return err
		}
	}
	s.read = true
	if versionOf(s.data.Auth()) != s.users {
		return &restore.SourceError{Cause: "etcd's users have changed since the command began; run it again"}
	}
	s.about.Header.Revision = s.data.Header().Revision
	defer context.AfterFunc(ctx, s.stop)()
	advance, done := s.report.Progress("read", -1)
	defer done()
	err := use(counted{s.data, advance})
	s.about.Leases = s.data.Leases()
	if s.data.Err() != nil && ctx.Err() == nil {
		return restore.Unreadable("", s.data.Err())
	}
	return err
}

// Newest implements restore.Live.
func (s *RestoreSource) Newest() (kv.Revision, error) {
	if s.data == nil {
		return s.about.Header.Revision, nil
	}
	return s.data.Newest()
}

// Close implements restore.Source.
func (s *RestoreSource) Close() {
	if s.data != nil {
		s.data.Close()
		s.stop()
		s.data = nil
	}
}

// counted reports the size of each entry. Its header has no time, so that equal data gives an equal backup.
type counted struct {
	kv.Backup
	advance restore.Counter
}

func (c counted) Header() kv.BackupHeader {
	h := c.Backup.Header()
	h.CreatedAt = restore.HeaderOf(format.Etcd).CreatedAt
	return h
}

func (c counted) Next() bool {
	if !c.Backup.Next() {
		return false
	}
	c.advance(int64(len(c.Entry().Item.Key) + len(c.Entry().Item.Value)))
	return true
}
