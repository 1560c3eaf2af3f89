// Package etcd reads a snapshot of etcd, or a running one, as a transfer.Source. Its folders have etcd's protocol, file
// format and users, which the standby and the stand-in use too.
package etcd

import (
	"context"

	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/internal/transfer/etcd/etcdauth"
	"github.com/settkv/sett/internal/transfer/etcd/etcdimport"
	"github.com/settkv/sett/internal/transfer/format"
	"github.com/settkv/sett/kv"
)

// Opener begins a reading of etcd, which ends with its context.
type Opener func(context.Context) (*etcdimport.Source, error)

// Source is the data of etcd. Each Read after the first opens it again.
type Source struct {
	open   Opener
	report transfer.Reporter
	about  transfer.Description

	data  *etcdimport.Source // nil while nothing is open
	stop  func()             // ends the reading of data
	read  bool               // data has been read
	users usersVersion       // of the description
}

// usersVersion changes with etcd's users and roles.
type usersVersion struct {
	enabled  bool
	revision uint64
}

func versionOf(auth etcdauth.State) usersVersion { return usersVersion{auth.Enabled, auth.Revision} }

// Open reads the revision and the users. The caller must close the Source.
func Open(ctx context.Context, open Opener, report transfer.Reporter) (*Source, error) {
	s := &Source{open: open, report: report}
	if err := s.reopen(ctx); err != nil {
		return nil, err
	}
	s.describe(s.data.Header().Revision, s.data.Auth())
	return s, nil
}

// New returns the Source of a stopped member in a known state. It calls open only if it is read.
func New(open Opener, state etcdimport.State, report transfer.Reporter) *Source {
	s := &Source{open: open, report: report}
	s.describe(state.Revision, state.Auth)
	return s
}

// SetupOf converts etcd's users and roles. With an error, only RequiresTokens is set.
func SetupOf(auth etcdauth.State) (s *transfer.Setup, err error) {
	s = &transfer.Setup{RequiresTokens: auth.Enabled}
	s.Access, err = etcdauth.ToSett(auth)
	return s, err
}

func (s *Source) describe(rev kv.Revision, auth etcdauth.State) {
	s.about = transfer.Description{Format: format.Etcd, Header: transfer.HeaderOf(format.Etcd)}
	s.about.Header.Revision, s.users = rev, versionOf(auth)
	s.about.Setup, s.about.SetupErr = SetupOf(auth)
}

func (s *Source) reopen(ctx context.Context) (err error) {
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

// Describe implements transfer.Source.
func (s *Source) Describe() transfer.Description { return s.about }

// Read implements transfer.Source.
func (s *Source) Read(ctx context.Context, use func(kv.Backup) error) error {
	if s.data == nil || s.read {
		if err := s.reopen(ctx); err != nil {
			return err
		}
	}
	s.read = true
	if versionOf(s.data.Auth()) != s.users {
		return &transfer.SourceError{Cause: "etcd's users have changed since the command began; run it again"}
	}
	s.about.Header.Revision = s.data.Header().Revision
	defer context.AfterFunc(ctx, s.stop)()
	advance, done := s.report.Progress("read", -1)
	defer done()
	err := use(counted{s.data, advance})
	s.about.Leases = s.data.Leases()
	if s.data.Err() != nil && ctx.Err() == nil {
		return transfer.Unreadable("", s.data.Err())
	}
	return err
}

// Newest implements transfer.Live.
func (s *Source) Newest() (kv.Revision, error) {
	if s.data == nil {
		return s.about.Header.Revision, nil
	}
	return s.data.Newest()
}

// Close implements transfer.Source.
func (s *Source) Close() {
	if s.data != nil {
		s.data.Close()
		s.stop()
		s.data = nil
	}
}

// counted reports the size of each entry. Its header has no time, so that equal data gives an equal backup.
type counted struct {
	kv.Backup
	advance transfer.Counter
}

func (c counted) Header() kv.BackupHeader {
	h := c.Backup.Header()
	h.CreatedAt = transfer.HeaderOf(format.Etcd).CreatedAt
	return h
}

func (c counted) Next() bool {
	if !c.Backup.Next() {
		return false
	}
	c.advance(int64(len(c.Entry().Item.Key) + len(c.Entry().Item.Value)))
	return true
}
