package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/settkv/sett/cluster/consensus"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// catchUp waits until this node has applied every write that the cluster had acknowledged when the call began.
func (r *Replica) catchUp(ctx context.Context) error { return r.catchUpWith(ctx, time.Now()) }

// catchUpWith waits until this node has applied every write that the cluster had acknowledged at the time came.
func (r *Replica) catchUpWith(ctx context.Context, came time.Time) error {
	index, asked, err := r.readIndex(ctx, came)
	if err != nil {
		return err
	}
	r.confirmed.Store(int64(time.Since(r.started)))
	if err := r.waitApplied(ctx, index); err != nil {
		return err
	}
	r.noteCaughtUp(asked)
	return nil
}

// readIndex returns a log index that covers every write that the cluster had acknowledged at the time asked. If err is
// nil, asked is not earlier than came.
func (r *Replica) readIndex(ctx context.Context, came time.Time) (index uint64, asked time.Time, err error) {
	err = r.onLeader(ctx, harmless, func(ctx context.Context, leader roster.LeaderInfo) (err error) {
		if r.leads(leader) {
			index, asked, err = r.consensus.ReadIndexAfter(ctx, came)
			return err
		}
		index, asked, err = r.rounds.JoinAfter(ctx, came)
		return err
	})
	if err != nil {
		err = unconfirmed(err)
	}
	return index, asked, err
}

// followRecent waits until this node has applied every entry that the leader knew to be committed. A quorum has
// confirmed that leader within the last second.
func (r *Replica) followRecent(ctx context.Context, w *request.Trace) error {
	var index uint64
	err := r.onLeader(ctx, harmless, func(ctx context.Context, leader roster.LeaderInfo) (err error) {
		w.By = leader.ID
		if r.leads(leader) {
			index, err = r.consensus.RecentIndex(ctx)
		} else {
			index, err = r.askIndex(ctx, leader, askRecentIndex)
		}
		return err
	})
	if err != nil {
		return unconfirmed(err)
	}
	return r.waitApplied(ctx, index)
}

func (r *Replica) waitApplied(ctx context.Context, index uint64) error {
	err := r.fsm.WaitApplied(ctx, index)
	if err != nil && ctx.Err() != nil {
		return &kv.Error{Code: kv.CodeTimeout, Msg: "this node has not caught up with the cluster in time; retry, or use another node", Err: err}
	}
	return err
}

// unconfirmed returns the error of a read that could not be confirmed in time. It keeps the codes no-leader and
// not-ready, which name the reason, and replaces all others by timeout.
func unconfirmed(err error) error {
	if e := kv.AsError(err); e.Code == kv.CodeNoLeader || e.Code == kv.CodeNotReady {
		read := *e
		read.Outcome = kv.OutcomeNone
		return &read
	}
	return &kv.Error{Code: kv.CodeTimeout, Msg: "the read could not be confirmed in time; retry, perhaps with a longer timeout", Err: err}
}

func (r *Replica) askIndex(ctx context.Context, leader roster.LeaderInfo, kind byte) (index uint64, err error) {
	err = r.whileLeads(ctx, leader, func(ctx context.Context) error {
		asked := time.Now()
		// Invariant (confirmed reads): the term is read after the readers came.
		witness := append(binary.AppendUvarint(nil, r.consensus.Term()), r.cfg.ServerID...)
		a, err := r.ask(ctx, leader, leaderRequest{kind: kind, body: witness})
		if err != nil {
			return err
		}
		d := codec.Decoder{Buf: a.Result}
		index = d.Uvarint()
		if d.Err != nil {
			return errors.New("the leader's response can't be read")
		}
		if stamp := d.Uvarint(); d.Err == nil { // the leader's clock and its state are optional
			r.fsm.ObserveLeaderTime(stamp, asked)
		}
		r.trials.heard.Store(d.Uvarint())
		return nil
	})
	return index, err
}

// serveIndex responds to askIndex. body is the term of the asking server as a uvarint, and its id. Older versions send no body,
// and ignore it. The response is the index, the leader's clock (see fsm.Stamp) and its leaderState, as uvarints.
func (r *Replica) serveIndex(ctx context.Context, kind byte, body []byte) (response []byte, err error) {
	var w consensus.Witness
	if term, n := binary.Uvarint(body); n > 0 {
		w = consensus.Witness{ServerID: string(body[n:]), Term: term}
		r.cluster.NoteCall(w.ServerID)
	}
	var index uint64
	if kind == askRecentIndex {
		index, err = r.consensus.RecentIndex(ctx)
	} else {
		index, err = r.consensus.ReadIndexFor(ctx, w)
	}
	if err != nil {
		return nil, err
	}
	r.consensus.Announce(w.ServerID, index)
	response = binary.AppendUvarint(binary.AppendUvarint(nil, index), r.fsm.Stamp())
	return binary.AppendUvarint(response, uint64(r.ownState())), nil
}

// whileLeads calls do with a context that ends when the leader changes. A reader can't use the response of a
// deposed leader, and a frozen or isolated one would never respond.
func (r *Replica) whileLeads(ctx context.Context, leader roster.LeaderInfo, do func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changed := r.leadership.LeaderChanged()
	if now, ok := r.leadership.Leader(); !ok || now.ServerID != leader.ServerID {
		return r.errNoLeader()
	}
	go func() {
		select {
		case <-changed:
			cancel()
		case <-ctx.Done():
		}
	}()
	return do(ctx)
}

// indexTimeout bounds one request for a read index. A reader retries if it fails.
const indexTimeout = 3 * time.Second

// askRound asks the leader for a read index.
func (r *Replica) askRound(int) (uint64, error) {
	leader, ok := r.Leader()
	if !ok || r.leads(leader) {
		return 0, r.errNoLeader()
	}
	ctx, cancel := context.WithTimeout(r.life, indexTimeout)
	defer cancel()
	return r.askIndex(ctx, leader, askReadIndex)
}
