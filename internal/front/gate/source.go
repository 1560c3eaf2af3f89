package gate

import (
	"cmp"
	"context"
	"slices"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/kv"
)

// frameBytes is the memory of an uncompressed backup.
const frameBytes = 1 << 20

// feedBuffers has the memory that each part takes while it is sent.
var feedBuffers = map[pair.Part]int64{
	pair.PartHead: streamBytes, pair.PartSetup: streamBytes, pair.PartLeases: frameBytes, pair.PartResults: frameBytes,
	pair.PartKeys: backupBytes, pair.PartCopy: backupBytes, pair.PartChanges: backupBytes, pair.PartDigests: frameBytes,
}

// Feed reads a part of the state for a standby. The call must be Metered. ctx bounds only the start, and life is the
// context for the feed, which the caller must close. A feed is audited if it has keys or tokens.
func (s Session) Feed(ctx context.Context, q pair.Query) (f pair.Feed, life context.Context, err error) {
	c := s.c
	buffers, known := feedBuffers[q.Part]
	dated := []pair.Part{pair.PartHead, pair.PartKeys, pair.PartDigests, pair.PartChanges}
	invalid := cmp.Or(
		require(known, "the part is head, setup, leases, keys, digests, copy, changes or results"),
		require(q.Revision != 0 || q.Part != pair.PartChanges, "the part changes needs a revision"),
		require(q.Revision == 0 || slices.Contains(dated, q.Part),
			"only the parts head, keys, digests and changes take a revision"))
	err = s.read("", invalid, func() error {
		f, err = c.backend.Supply(c.bound(ctx), q, &c.Trace)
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

// Obey carries out the order of a standby that switches.
func (s Session) Obey(ctx context.Context, o pair.Order) (pair.Receipt, error) {
	const maxIDBytes = 64
	c, f := s.c, o.Fence
	begins := o.Step == kv.SwitchCheck || o.Step == kv.SwitchDrain
	invalid := cmp.Or(
		require(begins || o.Step == kv.SwitchPromote || o.Step == kv.SwitchAbort,
			"the step is check, drain, promote or abort"),
		require(f.Standby != "" && len(f.Standby) <= maxIDBytes, "the fence needs the id of the standby's cluster"),
		require(f.Number != 0 || o.Step == kv.SwitchCheck, "the number of a fence is at least 1"),
		require(!begins || f.Back != nil && f.Back.Kind == kv.SourceSett,
			"the switch needs a way back of the kind sett, by which the source follows the standby afterwards"))
	return run(s.write, string(o.Step), invalid, func() (pair.Receipt, error) {
		return c.backend.Obey(c.bound(ctx), o, &c.Trace)
	})
}
