package expiry_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testfsm"
)

var grantOf, attach = testfsm.Grant, testfsm.Attach

// leader is a machine that times its leases. Its cluster time advances only in pass.
type leader struct {
	*testfsm.Machine
	now uint64
}

// lead runs test with a new leader. The monotonic clock is simulated, so it stands still while the test works.
func lead(t *testing.T, test func(*testing.T, *leader)) {
	synctest.Test(t, func(t *testing.T) {
		l := &leader{Machine: testfsm.New(t), now: 1_000_000}
		l.elect()
		l.must(fsm.EncodeLevel(feature.Level2))
		test(t, l)
	})
}

// elect begins the next term.
func (l *leader) elect() {
	l.Term++
	l.pass(0)
	l.TimeLeases(l.Term)
}

func (l *leader) pass(d time.Duration) {
	l.now += uint64(d.Milliseconds())
	l.ObserveLeaderTime(l.now, time.Now())
	l.Lead()
}

func (l *leader) must(cmds ...[]byte) {
	l.T.Helper()
	l.MustApply(l.now, cmds...)
}

func (l *leader) ask(q fsm.LeaseQuestion) fsm.LeaseAnswer {
	l.T.Helper()
	questions := []fsm.LeaseQuestion{q}
	response, err := l.AnswerLeases(fsm.EncodeLeaseQuestions(questions))
	check.Must(l.T, err)
	answers, err := fsm.DecodeLeaseAnswers(response, questions)
	check.Must(l.T, err)
	return answers[0]
}

func (l *leader) renew(id kv.LeaseID) fsm.LeaseAnswer {
	return l.ask(fsm.LeaseQuestion{ID: id, Renew: true})
}

// decide returns the next expiry command, nil if there is none.
func (l *leader) decide() []byte {
	l.T.Helper()
	due, err := l.LeasesDue(l.T.Context())
	var d fsm.DueLeases
	if due && err == nil {
		d, err = l.ExpireLeases()
	}
	check.Must(l.T, err)
	return d.Command
}

// live expires the leases that are due, and checks which ones are left.
func (l *leader) live(want ...kv.LeaseID) {
	l.T.Helper()
	for cmd := l.decide(); cmd != nil; cmd = l.decide() {
		l.must(cmd)
	}
	got, _, err := l.Leases(l.T.Context(), fsm.PermitAlways, 0, 10)
	if err != nil || !slices.Equal(got, want) || l.LeaseStats().Leases != uint64(len(want)) {
		l.T.Fatalf("at %d the leases are %v (%d, %v), want %v", l.now, got, l.LeaseStats().Leases, err, want)
	}
}

// endsAfter checks that the only lease lives for exactly d more.
func (l *leader) endsAfter(id kv.LeaseID, d time.Duration) {
	l.T.Helper()
	l.pass(d)
	l.live(id)
	l.pass(time.Millisecond)
	l.live()
}
