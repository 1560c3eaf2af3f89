package schedule

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/archive"
)

const (
	// lateAfter is how long a journal or a check may be overdue without a warning.
	lateAfter = 30 * time.Second
	noticeFor = time.Hour
)

// State is the leader's knowledge of the target.
type State struct {
	// Revision could be restored when the target last passed a check, or was saved since. It was the newest one at the
	// cluster time Time. Full names the full backup of its chain. All are zero until a check of this leader has passed.
	Revision kv.Revision
	Time     time.Time
	Full     string
	// Lost is set if a restore would fail, or the target can't be read.
	Lost bool
	// The other fields are those of [kv.BackupState].
	Checks          uint64
	Warning, Notice string
}

// chain is the state that the journalist and the inspector share. Its times are readings of the monotonic clock, except
// those in points.
type chain struct {
	mu sync.Mutex
	// epoch counts the jumps of tip. A check that began in another epoch says nothing about the journals that follow.
	epoch   uint64
	checks  uint64
	heard   time.Time // when a check or a full backup last made progress
	notice  string
	noticed time.Time
	tenure
}

// tenure is the part of chain that ends with the leadership.
type tenure struct {
	leading bool
	// tip is the end of the last journal that was read back. It was the newest revision at tipAt.
	tip   archive.Point
	tipAt time.Time
	// sound is set if a check of this epoch has passed. restorable and restorableAt then follow tip and tipAt.
	sound        bool
	restorable   archive.Point
	restorableAt time.Time
	full         string
	// fresh is set from the start of a chain until a check passes.
	fresh bool
	// renew is the reason why the journalist must start a chain, or nil.
	renew             error
	checkErr, saveErr error
}

func (c *chain) update(change func(*chain)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(c)
}

func (c *chain) current() (t tenure, epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tenure, c.epoch
}

// lead begins or ends a tenure.
func (c *chain) lead(leading bool) {
	c.update(func(c *chain) {
		c.epoch++
		c.heard = time.Now()
		c.tenure = tenure{leading: leading, restorableAt: time.Now()}
	})
}

// jump notes that the next journal may not continue the checked ones.
func (c *chain) jump() {
	c.update(func(c *chain) {
		c.epoch++
		c.sound = false
		c.tip = archive.Point{}
	})
}

// advance moves the tip.
//
// Invariant (saved means restorable): a revision counts as restorable only if an unbroken series of verified journals
// connects it to a chain that has passed its last check.
func (s *Schedule) advance(tip archive.Point, at time.Time) {
	s.chain.update(func(c *chain) {
		c.tip, c.tipAt = tip, at
		if c.sound && time.Since(c.heard) < s.checkInterval()+lateAfter && tip.Revision >= c.restorable.Revision {
			c.restorable, c.restorableAt = tip, at
			s.saved.Store(at.Unix())
		}
	})
}

// State describes the target. It does not wait for the target, and has only Checks and Notice unless this node leads.
func (s *Schedule) State() State {
	c := &s.chain
	c.mu.Lock()
	defer c.mu.Unlock()
	state := State{Checks: c.checks}
	if time.Since(c.noticed) < noticeFor {
		state.Notice = c.notice
	}
	if !c.leading {
		return state
	}
	if _, leads := s.cfg.History.Leads(); !leads {
		return state
	}
	state.Revision, state.Time = c.restorable.Revision, c.restorable.Time
	state.Full = c.full
	state.Lost = c.checkErr != nil
	switch age, silence := time.Since(c.restorableAt), time.Since(c.heard); {
	case c.saveErr != nil:
		state.Warning = "saving at the backup target fails: " + c.saveErr.Error()
	case c.checkErr != nil:
		state.Warning = "a restore from the backup target would fail: " + c.checkErr.Error()
	case silence > s.checkInterval()+lateAfter:
		state.Warning = fmt.Sprintf("the backup target has not responded to a check for %v; check its mount or network",
			silence.Round(time.Second))
	case age > cmp.Or(s.cfg.ChangesInterval, 2*s.cfg.Interval)+lateAfter:
		state.Warning = fmt.Sprintf("the backup target is at least %v behind; it is slow, or does not respond",
			age.Round(time.Second))
	}
	return state
}
