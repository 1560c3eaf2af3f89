package consensus

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/sleep"
)

// committedPoll marks an AppendEntries message as a question to another voter: which entry do you know to be committed?
// Like leaderGonePoll, it takes the place of raft's protocol version. An older version rejects the message.
const committedPoll raft.ProtocolVersion = 101

// survey holds what the other voters have told this server since its start.
//
// Invariant (ask before voting): a starting server helps elect nobody, itself included, who lacks an entry that another
// voter knows to be committed. Its disk may have gone back in time, so that it has forgotten entries that it had
// acknowledged. If no disk has, such a candidate can't win anyway, so the rule prevents no valid election.
type survey struct {
	asked chan struct{} // closed when each voter has responded, could not be reached, or was silent for HeartbeatTimeout

	mu       sync.Mutex
	newest   entryID
	by       raft.ServerID // the voter that has reported newest
	refused  time.Time     // when a candidate without newest was first refused
	reported bool          // that was logged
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
	err := c.askCommitted(s)
	tried <- struct{}{}
	for led := false; err != nil && !led && sleep.For(c.ctx, c.cfg.HeartbeatTimeout/4); {
		led = c.Leader() != ""
		err = c.askCommitted(s)
	}
}

func (c *Consensus) askCommitted(s raft.Server) error {
	question := &raft.AppendEntriesRequest{RPCHeader: c.trans.header()}
	question.ProtocolVersion = committedPoll
	var resp raft.AppendEntriesResponse
	if err := call(func() error {
		return c.trans.NetworkTransport.AppendEntries(s.ID, c.trans.target(s.ID, s.Address), question, &resp)
	}); err != nil {
		return err
	}
	c.survey.mu.Lock()
	defer c.survey.mu.Unlock()
	if theirs := (entryID{resp.Term, resp.LastLog}); c.survey.newest.before(theirs) {
		c.survey.newest, c.survey.by = theirs, s.ID
	}
	return nil
}

// respondToSurvey returns the newest committed entry in Term and LastLog.
func (c *Consensus) respondToSurvey() *raft.AppendEntriesResponse {
	own := c.committed()
	return &raft.AppendEntriesResponse{RPCHeader: c.trans.header(), Term: own.term, LastLog: own.index}
}

var errLacksCommitted = errors.New("the candidate lacks committed entries")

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
		return ErrLostWrites
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !last.before(s.newest) {
		return nil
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
