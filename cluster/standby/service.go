package standby

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// Node has the parts of a node that a Service needs. All fields are required.
type Node struct {
	ID      string
	Replica *replica.Replica
	FSM     *fsm.Reader
}

// Service serves the requests about a pair on any node, for operators and for the other cluster. Each method rejects
// what its caller may not do. It is safe for concurrent use.
type Service struct {
	// Follower is this node's. The owner of the Service starts and stops it.
	Follower *Follower
	node     Node
}

// New returns the Service of a node. It starts no goroutine.
func New(node Node, cfg Config) *Service {
	s := &Service{node: node}
	s.Follower = newFollower(cfg, node.Replica.StandbyStore(), func(ctx context.Context) (kv.StandbyStatus, error) {
		return s.Status(ctx, node.Replica.Own(), &request.Trace{})
	})
	return s
}

// leaderRequest is sent to the leader as JSON. It has Follow or Switch set. Without either, it only asks for the status.
type leaderRequest struct {
	Follow *kv.StandbySource `json:"follow,omitzero"`
	Switch *kv.Switch        `json:"switch,omitzero"`
	// Patience, if not 0, bounds the leader's wait for the step.
	Patience time.Duration `json:"patience,omitzero"`
}

// Status returns the leader's view of the standby. Causes can name keys, so they need kv.PermissionSnapshots.
func (*Service) Status(ctx context.Context, caller *replica.Session, w *request.Trace) (kv.StandbyStatus, error) {
	st, err := askLeader(ctx, caller, leaderRequest{}, w)
	if err != nil || caller.MayInLockout(ctx, kv.PermissionSnapshots) == nil {
		return st, err
	}
	hide := func(cause *string) {
		if *cause != "" {
			*cause = "a token with the permission snapshots can read the cause"
		}
	}
	hide(&st.Problem)
	if st.Comparison != nil {
		hide(&st.Comparison.Difference)
	}
	if st.Copy != nil {
		hide(&st.Copy.Reason)
	}
	return st, nil
}

// Follow makes an empty cluster a standby of src, or tells a standby how to reach its source from now on. It needs
// kv.PermissionAuth, because the source's tokens come with its data.
func (*Service) Follow(
	ctx context.Context, caller *replica.Session, src kv.StandbySource, w *request.Trace,
) (kv.StandbyStatus, error) {
	return askLeader(ctx, caller, leaderRequest{Follow: &src}, w)
}

// promotePatience is how long a request for a promotion can outlast its caller.
//
// A standby is promoted only while an operator waits, but the leader does not notice that the caller of a forwarded
// request has left. So such a request expires, and the caller's node renews it. For example, an operator presses Ctrl-C
// while etcd still runs. Half a second later no request waits, and a later restart of etcd promotes nothing.
const promotePatience = 500 * time.Millisecond

// Switch takes a step of a switch, and returns when the leader has its result. After kv.CodeTimeout every step but a
// promotion goes on, and the same call waits for it again. It needs kv.PermissionAuth.
func (s *Service) Switch(
	ctx context.Context, caller *replica.Session, step kv.Switch, w *request.Trace,
) (kv.StandbyStatus, error) {
	for {
		q := leaderRequest{Switch: &step}
		if end, ok := ctx.Deadline(); step.Step == kv.SwitchPromote && (!ok || time.Until(end) > 2*promotePatience) {
			q.Patience = promotePatience
		}
		st, err := askLeader(ctx, caller, q, w)
		if q.Patience == 0 || !errors.Is(err, kv.ErrTimeout) || ctx.Err() != nil || s.node.Replica.Drained() {
			return st, err
		}
	}
}

// askLeader passes q to the leader's Serve.
func askLeader(ctx context.Context, caller *replica.Session, q leaderRequest, w *request.Trace) (st kv.StandbyStatus, err error) {
	sent := replica.StandbyRequest{Body: codec.EncodeJSON(q), Changes: q.Follow != nil || q.Switch != nil}
	if q.Follow != nil {
		sent.Endpoints = q.Follow.Endpoints
	}
	result, err := caller.AskStandby(ctx, sent, w)
	if err == nil {
		err = json.Unmarshal(result, &st)
	}
	return st, err
}

// Serve implements replica.Standby.
func (f *Follower) Serve(ctx context.Context, body []byte) ([]byte, error) {
	var q leaderRequest
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, kv.NotApplied(kv.CodeInvalidArgument, "another node sent a malformed request about the standby")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if q.Patience > 0 {
		defer time.AfterFunc(q.Patience, cancel).Stop()
	}
	var err error
	switch {
	case q.Follow != nil:
		err = f.Follow(ctx, *q.Follow)
	case q.Switch != nil:
		err = f.Switch(ctx, *q.Switch)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(f.Status())
}
