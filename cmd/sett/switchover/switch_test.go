package switchover

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

// scripted is a standby of etcd that records the steps, the question and --run.
type scripted struct {
	phase kv.StandbyPhase
	calls []string
	fail  map[string]error
}

func (s *scripted) call(name string) error {
	s.calls = append(s.calls, name)
	return s.fail[name]
}

func (s *scripted) Standby(ctx context.Context) (kv.StandbyStatus, error) {
	return kv.StandbyStatus{
		Phase: s.phase, Kind: kv.SourceEtcd, SourceID: "8e9e05c52164694d", Endpoints: []string{"a.test"},
		Copied: true, Revision: 7, SourceRevision: 10, Lag: 12 * time.Millisecond,
		Findings: []kv.Finding{{Gravity: kv.GravityWarning, Message: "no backups", Remedy: "set a target"}},
	}, ctx.Err()
}

func (s *scripted) Switch(ctx context.Context, step kv.Switch) (kv.StandbyStatus, error) {
	if err := s.call(string(step.Step)); err != nil {
		return kv.StandbyStatus{}, err
	}
	s.phase = map[kv.SwitchStep]kv.StandbyPhase{
		kv.SwitchCheck: kv.StandbyFollowing, kv.SwitchDrain: kv.StandbyDrained, kv.SwitchAbort: kv.StandbyFollowing,
	}[step.Step]
	return s.Standby(ctx)
}

func TestCommandsContinueFromThePhase(t *testing.T) {
	no, late := errors.New("no"), kv.NotApplied(kv.CodeTimeout, "late")
	const fenced = "the source is fenced, and NO CLUSTER TAKES WRITES: " + waysOn
	turn := (*Operator).Switch
	abort, force := (*Operator).Abort, (*Operator).Force
	type failing = map[string]error
	for _, tt := range []struct {
		do          func(*Operator, context.Context) (Result, error)
		phase       kv.StandbyPhase
		fail        failing
		calls, says string
	}{
		{turn, "following", nil, "check ask drain run promote", "they paused for"},
		{turn, "draining", nil, "ask drain run promote", "switched"},
		{turn, "drained", nil, "ask run promote", "switched"},
		{turn, "promoting", nil, "ask run promote", "switched"},
		{turn, "aborting", nil, "abort check ask drain run promote", "switched"},
		{turn, "", nil, "check", "nothing to do"},
		{turn, "fenced", nil, "", "error: this cluster is the fenced source; give --endpoints"},
		{turn, "following", failing{"check": no}, "check", "nothing was changed"},
		{turn, "following", failing{"ask": no}, "check ask", "error: no"},
		{turn, "drained", failing{"ask": no}, "ask", fenced},
		{turn, "following", failing{"drain": no}, "check ask drain", "is not fenced"},
		{turn, "following", failing{"drain": late}, "check ask drain drain drain", "may be fenced"},
		{turn, "following", failing{"run": no}, "check ask drain run", "--run failed: no; " + fenced},
		{turn, "following", failing{"run": context.Canceled}, "check ask drain run", "interrupted; " + fenced},
		{abort, "drained", nil, "abort", "is not fenced"},
		{abort, "following", nil, "abort", "this cluster has not fenced"},
		{abort, "", nil, "", "error: this cluster takes writes"},
		{force, "following", nil, "ask force", "after revision 7 are missing: 3 revisions"},
		{force, "following", nil, "ask force", "warning: no backups: set a target"},
		{turn, "following", failing{"ask": no}, "check ask", "warning: no backups"},
		{force, "drained", failing{"ask": no}, "ask", "MUST STAY DOWN"},
		{force, "fenced", nil, "", "error: this cluster is the fenced source"},
	} {
		var out strings.Builder
		s := &scripted{phase: tt.phase, fail: tt.fail}
		ctx, interrupt := context.WithCancel(t.Context())
		res, err := tt.do(&Operator{
			Cluster: s, Log: &out, Confirm: func(context.Context) error { return s.call("ask") },
			Run: func(context.Context) error {
				if errors.Is(tt.fail["run"], context.Canceled) {
					interrupt()
				}
				return s.call("run")
			},
		}, ctx)
		interrupt()
		fmt.Fprintf(&out, "%s\nerror: %v", res.Sentence, err)
		if strings.Join(s.calls, " ") != tt.calls || !strings.Contains(out.String(), tt.says) {
			t.Errorf("in the phase %q: want %s and %q, got %v and\n%s", tt.phase, tt.calls, tt.says, s.calls, &out)
		}
	}
}

func TestStatusLineAndTrouble(t *testing.T) {
	now := time.Now()
	sound, _ := (&scripted{phase: kv.StandbyFollowing}).Standby(t.Context())
	sound.Comparison = &kv.StandbyComparison{Time: now.Add(-4 * time.Minute), Keys: 150_000}
	const want = "following etcd 8e9e05c5, 3 revisions (12 ms) behind; 150 000 keys were equal 4 minutes ago"
	if got := Line(sound, now); got != want || Trouble(sound) != nil {
		t.Errorf("%s: %v", got, Trouble(sound))
	}
	for says, spoil := range map[string]func(*kv.StandbyStatus){
		"behind":          func(s *kv.StandbyStatus) { s.Problem = "stuck" },
		"DIFFERENT":       func(s *kv.StandbyStatus) { s.Comparison = &kv.StandbyComparison{Difference: "k"} },
		"5 of 1 002 keys": func(s *kv.StandbyStatus) { s.Copy = &kv.StandbyCopy{Keys: 5, All: 1002} },
		"without a copy":  func(s *kv.StandbyStatus) { s.Copied = false },
		"drained":         func(s *kv.StandbyStatus) { s.Phase = kv.StandbyDrained },
		"fenced":          func(s *kv.StandbyStatus) { s.Phase = kv.StandbyFenced },
	} {
		st := sound
		spoil(&st)
		if got := Line(st, now); !strings.Contains(got, says) || Trouble(st) == nil {
			t.Errorf("want %q and an error, got %s: %v", says, got, Trouble(st))
		}
	}
}
