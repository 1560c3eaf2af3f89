package gate

import (
	"cmp"
	"context"
	"slices"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// Standby serves the requests about a pair of clusters. standby.Service implements it, and describes the methods.
type Standby interface {
	Status(context.Context, *replica.Session, *request.Trace) (kv.StandbyStatus, error)
	Follow(context.Context, *replica.Session, kv.StandbySource, *request.Trace) (kv.StandbyStatus, error)
	Switch(context.Context, *replica.Session, kv.Switch, *request.Trace) (kv.StandbyStatus, error)
	OpenFeed(context.Context, *replica.Session, role.Query, *request.Trace) (role.Feed, error)
	HandleFence(context.Context, *replica.Session, role.Order, *request.Trace) (role.Receipt, error)
}

// frameBytes is the memory of an uncompressed backup.
const frameBytes = 1 << 20

// maxIDBytes bounds the id of a standby's cluster.
const maxIDBytes = 64

// feedBuffers has the memory that each part takes while it is sent.
var feedBuffers = map[role.Part]int64{
	role.PartHead: streamBytes, role.PartSetup: streamBytes, role.PartLeases: frameBytes, role.PartResults: frameBytes,
	role.PartKeys: backupBytes, role.PartCopy: backupBytes, role.PartChanges: backupBytes, role.PartDigests: frameBytes,
}

// OpenFeed reads a part of the state for a standby. The call must be Metered. ctx bounds only the start, and life is
// the context for the feed, which the caller must close. A feed is audited if it has keys or tokens.
func (s Session) OpenFeed(ctx context.Context, q role.Query) (f role.Feed, life context.Context, err error) {
	c := s.c
	buffers, known := feedBuffers[q.Part]
	dated := []role.Part{role.PartHead, role.PartKeys, role.PartDigests, role.PartChanges}
	invalid := cmp.Or(
		require(known, "the part is head, setup, leases, keys, digests, copy, changes or results"),
		require(len(q.Standby) <= maxIDBytes, "the id of the standby's cluster is too long"),
		require(q.Revision != 0 || q.Part != role.PartChanges, "the part changes needs a revision"),
		require(q.Revision == 0 || slices.Contains(dated, q.Part),
			"only the parts head, keys, digests and changes take a revision"))
	err = s.read("", invalid, func() error {
		f, err = c.g.cfg.Standby.OpenFeed(c.bound(ctx), c.replica, q, &c.Trace)
		if err != nil {
			return err
		}
		c.Audited = q.Part.Long() || f.HasSetup()
		return c.streamFrom(f, buffers)
	})
	if err != nil {
		return nil, nil, err
	}
	return f, c.attach(c.stream(&c.out)), nil
}

// HandleFence carries out the order of a standby that switches.
func (s Session) HandleFence(ctx context.Context, o role.Order) (role.Receipt, error) {
	c, f := s.c, o.Fence
	begins := o.Step == kv.SwitchCheck || o.Step == kv.SwitchDrain
	invalid := cmp.Or(
		require(begins || o.Step == kv.SwitchPromote || o.Step == kv.SwitchAbort || o.Step == role.StepReplace,
			"the step is check, drain, promote, abort or replace"),
		require(f.Standby != "" && len(f.Standby) <= maxIDBytes, "the fence needs the id of the standby's cluster"),
		require(f.Number != 0 || o.Step == kv.SwitchCheck || o.Step == role.StepReplace,
			"the number of a fence is at least 1"),
		require(!begins || f.Back != nil && f.Back.Kind == kv.SourceSett && !f.Back.Replace,
			"the switch needs a way back of the kind sett, by which the source follows the standby afterwards"))
	return run(s.write, string(o.Step), invalid, func() (role.Receipt, error) {
		return c.g.cfg.Standby.HandleFence(c.bound(ctx), c.replica, o, &c.Trace)
	})
}
