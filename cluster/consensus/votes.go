package consensus

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/roster"
)

// The keys under which raft stores its last vote.
const (
	keyVoteTerm      = "LastVoteTerm"
	keyVoteCandidate = "LastVoteCand"
)

// votes is the stable store that raft uses. Only raft's main loop writes to it.
//
// Invariant (candidate before term): the candidate of a vote is stored before its term. raft v1.8.0 writes the term first.
// A crash after that would leave a vote for the previous candidate in the new term, and raft confirms a stored vote without
// comparing logs. In our order a crash changes only the vote of a past term, and raft rejects all requests of that term.
//
// Invariant (quorum of the voters asked): a candidate that has taken entries or a snapshot gives up its election.
// raft v1.8.0 computes the quorum before the pre-vote and chooses the voters after it, so it could win with two votes of five.
// If its own vote fails, raft counts no votes and starts again after the election timeout.
type votes struct {
	raft.StableStore
	c    *Consensus
	term uint64 // of the vote whose candidate raft stores next
}

// SetUint64 implements raft.StableStore. It keeps the term of a vote in memory until Set gets the candidate.
func (s *votes) SetUint64(key []byte, val uint64) error {
	if string(key) == keyVoteTerm {
		s.term = val
		return nil
	}
	return s.StableStore.SetUint64(key, val)
}

// refusedElections lengthens the elections of a server that may not vote for itself, until it knows a leader. raft
// raises the term for each. At the usual pace, the server would depose each leader of the others before it follows one.
const refusedElections = 4

var errStaleQuorum = errors.New("the voters may have changed during this election; this server will stand again")

// Set implements raft.StableStore. After the candidate of a vote it stores the vote's term.
func (s *votes) Set(key, val []byte) error {
	own := string(key) == keyVoteCandidate && string(val) == s.c.cfg.ServerID
	if own && s.c.staleQuorum.Swap(false) {
		return errStaleQuorum
	}
	if own && s.c.cfg.CheckOwnVote != nil {
		if err := s.c.cfg.CheckOwnVote(s.c.ctx); err != nil {
			<-s.c.trans.ready
			s.c.setTimeouts(s.c.cfg.HeartbeatTimeout, refusedElections*s.c.cfg.ElectionTimeout)
			s.c.refused.Store(true)
			return err
		}
	}
	if err := s.StableStore.Set(key, val); err != nil || string(key) != keyVoteCandidate {
		return err
	}
	return s.StableStore.SetUint64([]byte(keyVoteTerm), s.term)
}

// admitCandidate lets raft consider the request of a candidate that is no voter in this server's configuration. It leaves
// other messages unchanged.
//
// raft v1.8.0 rejects such a candidate. But this server may have been down while the candidate joined, and it learns the
// newer configuration only from a leader, whose election may need its vote (Ongaro's thesis, 4.1). raft looks up the header's
// ID in the configuration, and uses its Addr for everything else, so the request gets the ID of a known voter. A removed
// server still deposes nobody: raft rejects candidates while it has a leader, and those with an older log.
func (c *Consensus) admitCandidate(message any) {
	var header *raft.RPCHeader
	switch m := message.(type) {
	case *raft.RequestPreVoteRequest:
		header = &m.RPCHeader
	case *raft.RequestVoteRequest:
		if !m.LeadershipTransfer { // raft considers a transfer even while it has a leader
			header = &m.RPCHeader
		}
	}
	if header == nil {
		return
	}
	voters := slices.DeleteFunc(c.Configuration(), func(s roster.Server) bool { return !s.Voter })
	if len(voters) > 0 && !slices.ContainsFunc(voters, func(s roster.Server) bool { return s.ID == string(header.ID) }) {
		header.ID = []byte(voters[0].ID)
	}
}

var errNoVote = errors.New("this server is not a voter and can't lead")

// RequestVote implements raft.Transport. It fails on a server that has lost its vote during the election. raft does not vote
// for itself then, so the check of votes.Set does not run.
func (t *transport) RequestVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	<-t.ready
	if s, ok := t.c.server(raft.ServerID(t.c.cfg.ServerID)); !ok || s.Suffrage != raft.Voter {
		return errNoVote
	}
	if err := t.c.checkCandidate(args); err != nil {
		return err
	}
	return call(func() error { return t.NetworkTransport.RequestVote(id, t.target(id, addr), args, resp) })
}
