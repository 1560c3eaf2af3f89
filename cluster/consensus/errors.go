package consensus

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/kv"
)

// retryAfter is the Retry-After hint of temporary errors.
const retryAfter = time.Second

// proposalError converts an error of a raft future to a *kv.Error with the outcome of the proposal. unknown is the message
// for an unknown outcome.
//
// Invariant (honest outcome): only ErrNotLeader, ErrEnqueueTimeout and ErrLeadershipTransferInProgress mean
// that nothing was appended. After any other error, including a shutdown or an error of the log store, the
// entry may still be committed, so the outcome is unknown.
func proposalError(err error, unknown string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		return noLeader(err, "this node does not lead the cluster")
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return noLeader(err, "the leader is overloaded or its disk is slow, and the write was not started; try again")
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return noLeader(err, "leadership is being transferred to another node; try again")
	}
	return kv.Unknown(err, "%s", unknown)
}

// noLeader returns the error of a request that has changed nothing because no leader could accept it here.
func noLeader(cause error, msg string) error {
	e := kv.NotApplied(kv.CodeNoLeader, "%s", msg)
	e.Err, e.RetryAfter = cause, retryAfter
	return e
}

// readError returns the error of a read. It has no outcome.
func readError(code kv.Code, cause error, msg string) error {
	e := kv.Errorf(code, "%s", msg)
	e.Err, e.RetryAfter = cause, retryAfter
	return e
}

var errStopping = errors.New("consensus is shutting down")
