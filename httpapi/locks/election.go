package locks

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
)

// An election is a lock whose claims have values. Acquire campaigns, and Release resigns.

// Leader returns the key of the leader of an election. Without a leader the error has kv.ReasonVacant.
func Leader(ctx context.Context, s gate.Session, name string) (kv.Item, error) {
	it, _, err := leaderAt(ctx, s, name, 0)
	if err == nil && it.Key == "" {
		err = kv.NotApplied(kv.CodeNotFound, "the election %+.64q has no leader", name).Because(kv.ReasonVacant)
	}
	return it, err
}

// leaderAt returns the leader's key, or the zero item, and the revision that it has read. That is rev, or the newest one if rev is 0
// or compacted.
func leaderAt(ctx context.Context, s gate.Session, name string, rev kv.Revision) (it kv.Item, at kv.Revision, err error) {
	for ; ; rev = 0 {
		q, err := read(ctx, s, name, rev)
		if err == nil && len(q.Holders) > 0 {
			it, err = get(ctx, s, q.Holders[0].Key, q.Revision)
		}
		if !errors.Is(err, kv.ErrCompacted) {
			return it, q.Revision, err
		}
	}
}

// ClaimOf returns the claim that a key of a queue stands for.
func ClaimOf(it *kv.Item) kv.Claim {
	return kv.Claim{Key: it.Key, Lease: it.Lease, Fence: it.CreateRevision, Value: it.Value}
}

// Proclaim gives the leader the value c.Value, and returns its claim. It fails with kv.ReasonNotHolder unless c.Key leads, with
// c.Fence unless that is 0.
func Proclaim(ctx context.Context, s gate.Session, name string, c kv.Claim) (kv.Claim, error) {
	q, err := Read(ctx, s, name)
	if err != nil {
		return kv.Claim{}, err
	}
	if index(q.Holders, c) == 0 {
		c.Fence = q.Holders[0].Fence
		res, err := s.Txn(ctx, kv.Txn{If: []kv.Cond{c.Held()}, Then: []kv.Op{{Kind: kv.OpPut, Key: c.Key, Value: c.Value, Lease: c.Lease}}})
		if err != nil || res.Succeeded {
			return c, err
		}
	}
	return kv.Claim{}, kv.NotApplied(kv.CodeConflict,
		"lease %s is not the leader of %+.64q; campaign first", c.Lease, name).Because(kv.ReasonNotHolder)
}

// Observation is the state of an election at a revision.
type Observation struct {
	// Leader is the key of the leader. It is the zero item if there is none, or if Progress is set.
	Leader   kv.Item
	Revision kv.Revision
	// Progress is set if nothing has changed since the last observation.
	Progress bool
}

// Observe calls send with the state of an election, and then with each new leader, new value and vacancy. Unless progress is 0,
// it also reports progress at that interval. It returns the error that ends it, which may be that of send. The call counts as a watch.
func Observe(ctx context.Context, s gate.Session, name string, progress time.Duration, send func(Observation) error) error {
	w, life, err := s.Watch(ctx, kv.Watch{Range: kv.PrefixRange(name + "/"), Progress: progress})
	if err != nil {
		return err
	}
	defer w.Close()
	life, end := context.WithCancel(life)
	defer end()
	defer context.AfterFunc(ctx, end)()
	o := observer{s: s, name: name, send: send, progress: progress, marked: time.Now()}
	for err = o.reread(life, w.Revision()); err == nil; {
		var b kv.WatchBatch
		if b, err = w.Next(life); err == nil {
			err = o.follow(life, b)
		}
	}
	return cmp.Or(s.Stopping(), err)
}

// observer follows the leader of an election.
type observer struct {
	s      gate.Session
	name   string
	send   func(Observation) error
	leader string      // its key, or ""
	seen   kv.Revision // of the last observation
	// progress is the interval of progress reports, and marked the time of the last one.
	progress time.Duration
	marked   time.Time
}

func (o *observer) report(leader kv.Item, rev kv.Revision) error {
	o.leader, o.seen = leader.Key, rev
	return o.send(Observation{Leader: leader, Revision: rev})
}

func (o *observer) reread(ctx context.Context, rev kv.Revision) error {
	leader, rev, err := leaderAt(ctx, o.s, o.name, rev)
	if err != nil {
		return err
	}
	return o.report(leader, rev)
}

func (o *observer) follow(ctx context.Context, b kv.WatchBatch) (err error) {
	if b.Restored {
		return o.reread(ctx, b.Revision)
	}
	for _, e := range b.Events {
		switch claims := e.Type == kv.EventPut && isClaim(o.name, &e.Item); {
		case e.Revision <= o.seen, o.leader == "" && !claims, o.leader != "" && e.Item.Key != o.leader:
		case claims && o.leader != "":
			err = o.report(e.Item, e.Revision)
		default:
			err = o.reread(ctx, e.Revision)
		}
		if err != nil {
			return err
		}
	}
	// Changes of other candidates must not keep the stream silent, because clients take silence for a dead node.
	if o.progress == 0 || b.Partial || len(b.Events) > 0 && time.Since(o.marked) < o.progress {
		return nil
	}
	o.marked = time.Now()
	return o.send(Observation{Revision: max(o.seen, b.Revision), Progress: true})
}
