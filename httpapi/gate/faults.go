package gate

import (
	"context"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// Faults lets the tests of a front end cause what a healthy node can't give on demand. A node leaves it zero.
type Faults struct {
	// Before is called before each operation of a Session. Its error replaces the operation. After may change the
	// operation's trace.
	Before func() error
	After  func(*request.Trace)
	// Wrap returns the Operations that the gate calls in place of those of s.
	Wrap func(s *replica.Session) Operations
}

// Operations has the methods of replica.Session that tests stall, interleave or replace. The gate calls all others
// directly.
type Operations interface {
	Caller() string
	Err() error
	May(context.Context, kv.Permission) error

	Begin(*replica.Call, kv.Txn, *request.Trace) replica.Write
	Get(context.Context, string, kv.ReadOptions, request.Admit, *request.Trace) (kv.Item, kv.Revision, error)
	View(context.Context, kv.Txn, kv.ReadOptions, request.Admit, *request.Trace) (kv.TxnResult, error)
	Scan(context.Context, kv.Scan, kv.ReadOptions, *request.Trace) (request.Scanner, error)
	Watch(context.Context, kv.Watch) (replica.Dozer, error)
	Lease(context.Context, kv.LeaseID, bool, request.Admit, *request.Trace) (kv.Lease, kv.Revision, error)
	RevisionAt(context.Context, time.Time, kv.ReadOptions, *request.Trace) (kv.Revision, error)
	Pins(context.Context, kv.ReadOptions, *request.Trace) ([]kv.Pin, error)
	Backup(context.Context, kv.BackupQuery, *request.Trace) (kv.Backup, error)
	BackupNow(context.Context, time.Time, *request.Trace) (kv.SavedBackup, error)
	ChangeMembers(context.Context, replica.MemberChange, *request.Trace) (replica.MemberResult, error)
}
