package consensus

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// These mark an AppendEntries message as a question to another voter. Like leaderGonePoll, they take the place of raft's
// protocol version. An older version rejects the message.
const (
	committedPoll raft.ProtocolVersion = 101 // which entry do you know to be committed?
	lastEntryPoll raft.ProtocolVersion = 102 // which is the last entry of your log?
)

// The last entry that a voter has reported keeps candidates out (see survey) until the voter has been silent for
// lastEntrySilence, and for lastEntryLimit at most. Both are multiples of HeartbeatTimeout.
const lastEntrySilence, lastEntryLimit = 3, 30

// survey holds what the other voters have told this server since its start.
//
// Invariant (ask before voting): the disk of a starting server may have been rolled back, so that it lacks entries that
// it has acknowledged. The server therefore votes for no candidate, itself included, that lacks an entry which another
// voter knows to be committed. If no disk was rolled back, such a candidate can't win anyway, so the rule prevents no
// valid election.
//
// A voter's last entries may be committed before it knows that, so a candidate must have them too. But they may also be
// uncommitted, and a majority must then be able to continue without that voter. So they are required only while the
// voter responds, and for lastEntryLimit at most.
type survey struct {
	asked chan struct{} // closed when each voter has responded, could not be reached, or was silent for HeartbeatTimeout

	mu       sync.Mutex
	newest   entryID
	by       raft.ServerID             // the voter that has reported newest
	ends     map[raft.ServerID]entryID // the last entries of the voters that are ahead of this server
	refused  time.Time                 // when a candidate without newest was first refused
	reported bool                      // that was logged
}

// runSurvey asks each of the other voters what is committed.
func (c *Consensus) runSurvey() {
	defer close(c.survey.asked)
	servers := c.servers()
	tried := make(chan struct{}, len(servers))
	waiting := 0
	for _, s := range servers {
		if s.Suffrage == raft.Voter && string(s.ID) != c.cfg.ServerID && c.goRun(func() { c.surveyVoter(s, tried) }) {
			waiting++
		}
	}
	late := time.After(c.cfg.HeartbeatTimeout)
	for range waiting {
		select {
		case <-tried:
		case <-late:
			return
		}
	}
}

// surveyVoter asks s until it responds, and sends to tried after the first attempt. It gives up after an attempt during which
// a leader was known: the leader is asked too, and knows at least as much.
func (c *Consensus) surveyVoter(s raft.Server, tried chan<- struct{}) {
	end, err := c.askVoter(s)
	tried <- struct{}{}
	for led := false; err != nil && !led && wait.For(c.ctx, c.cfg.HeartbeatTimeout/4); {
		led = c.Leader() != ""
		end, err = c.askVoter(s)
	}
	if err == nil {
		c.followEnd(s, end)
	}
}

// askVoter records which entry s knows to be committed, and its last entry, which it also returns.
func (c *Consensus) askVoter(s raft.Server) (end entryID, err error) {
	committed, err := c.askEntry(s, committedPoll)
	if err != nil {
		return end, err
	}
	end, err = c.askEntry(s, lastEntryPoll)
	c.survey.mu.Lock()
	defer c.survey.mu.Unlock()
	if c.survey.newest.before(committed) {
		c.survey.newest, c.survey.by = committed, s.ID
	}
	if err == nil {
		c.survey.ends[s.ID] = end
	}
	return end, err
}

// followEnd forgets the last entry of s when this server has caught up with it, or when it no longer counts.
func (c *Consensus) followEnd(s raft.Server, end entryID) {
	forget := func() {
		c.survey.mu.Lock()
		defer c.survey.mu.Unlock()
		delete(c.survey.ends, s.ID)
	}
	defer forget()
	unit := c.cfg.HeartbeatTimeout
	silence := time.AfterFunc(lastEntrySilence*unit, forget) // a question to a dead host may take longer
	defer silence.Stop()
	for limit := time.Now().Add(lastEntryLimit * unit); c.lastEntry().before(end) && time.Now().Before(limit); {
		if _, err := c.askEntry(s, lastEntryPoll); err == nil {
			silence.Reset(lastEntrySilence * unit)
		}
		if !wait.For(c.ctx, unit/4) {
			return
		}
	}
}

func (c *Consensus) askEntry(s raft.Server, poll raft.ProtocolVersion) (entryID, error) {
	question := &raft.AppendEntriesRequest{RPCHeader: c.trans.header()}
	question.ProtocolVersion = poll
	resp, err := c.trans.poll(s, question)
	return entryID{resp.Term, resp.LastLog}, err
}

// respondToSurvey returns the entry that a poll asks for, in Term and LastLog.
func (c *Consensus) respondToSurvey(poll raft.ProtocolVersion) *raft.AppendEntriesResponse {
	own := c.committed
	if poll == lastEntryPoll {
		own = c.lastEntry
	}
	e := own()
	return &raft.AppendEntriesResponse{RPCHeader: c.trans.header(), Term: e.term, LastLog: e.index}
}

var (
	errLacksCommitted   = errors.New("the candidate lacks committed entries")
	errLacksLastEntries = errors.New("the candidate lacks the last entries of a voter that responds; " +
		"they stop counting when that voter is down, or after 30 heartbeat timeouts")
)

// checkCandidate returns an error if message asks for a vote for a log that lacks a committed entry. It applies to the
// requests that this server sends and to those that it receives. It blocks until the other voters were asked.
func (c *Consensus) checkCandidate(message any) error {
	var last entryID
	switch m := message.(type) {
	case *raft.RequestPreVoteRequest:
		last = entryID{m.LastLogTerm, m.LastLogIndex}
	case *raft.RequestVoteRequest:
		last = entryID{m.LastLogTerm, m.LastLogIndex}
	default:
		return nil
	}
	s := &c.survey
	select {
	case <-s.asked:
	case <-c.ctx.Done():
		return errStopping
	}
	if c.lostWrites.Load() {
		return kv.ErrLostWrites
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !last.before(s.newest) && !slices.ContainsFunc(slices.Collect(maps.Values(s.ends)), last.before) {
		return nil
	}
	if !last.before(s.newest) {
		return errLacksLastEntries
	}
	if s.refused.IsZero() {
		s.refused = time.Now()
	}
	// After an ordinary crash a node may lack a few entries too, but then a leader is elected soon.
	if !s.reported && time.Since(s.refused) > 5*c.cfg.HeartbeatTimeout && c.raft.LastIndex() < s.newest.index {
		s.reported = true
		c.log.Warn("this node lacks committed entries, and votes only for a node that has them; "+
			"if all of those are lost for good, restart this node to continue without the entries",
			"server_with_entries", string(s.by), "committed_index", s.newest.index, "last_index", c.raft.LastIndex())
	}
	return errLacksCommitted
}
