package fsm

import (
	"fmt"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

func TestOnlyTheSecretMakesTokensAtAFencedSource(t *testing.T) {
	t.Parallel()
	token := func(p Permit, name string) []byte {
		made := kv.Token{Name: name, Policy: "admin", Hash: kv.HashToken(name)}
		return command.EncodePermitted(p, EncodeAccess(kv.AccessChange{SetToken: &made}))
	}
	l := newPaired(t)
	admin := kv.Token{Name: "admin", Policy: "admin", Hash: kv.HashToken("first")}
	l.must(EncodeAccess(kv.AccessChange{
		SetPolicy: &kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}}, SetToken: &admin, Enable: true,
	}))
	l.enterPhases(kv.StandbyFenced)
	l.rejects(kv.CodeStandby, token(PermitAlways, "new"))
	l.must(EncodeLevel(feature.FencedTokens))
	l.rejects(kv.CodeStandby, token(l.Access().Permit(admin), "new"))
	l.rejects(kv.CodeConflict, token(PermitAlways, "admin"))
	l.must(token(PermitAlways, "new"))
	l.enterPhases(kv.StandbyFollowing)
	if all, _ := l.StandbyAccess(); len(all.Tokens) != 2 || all.Tokens[0].Own || !all.Tokens[1].Own {
		t.Errorf("only the new token must outlast a copy: %+v", all.Tokens)
	}
}

func TestSwitchOfARestoreMarksTheBackupOfAStandby(t *testing.T) {
	t.Parallel()
	l := newPaired(t)
	l.must(EncodeLevel(feature.Level5))
	marked := func() bool {
		r, _, _ := l.Standby()
		return r.Restored
	}
	mark := command.Restore{Step: command.RestoreOfStandby, ID: 7}.Encode()
	if _, err := command.Check(mark); err != nil {
		t.Error(err)
	}
	l.must(EncodeRestoreBegin(7, 0), mark)
	l.rejects(kv.CodeConflict, encodeExact(7, 0, 1, [32]byte{}))
	if marked() {
		t.Error("a failed restore has marked the cluster")
	}
	l.must(EncodeRestoreBegin(7, 0), mark, EncodeRestoreKeep(7))
	stored := (&restoring{id: 7, ofStandby: true}).encode()
	out := fmt.Appendf(nil, "command: %q\nstored, its end: %q\n", mark, stored[len(stored)-8:])
	checkGolden(t, "restoredstandby.golden", out)
	l.restart()
	l.must(encodeSwitch(7, 0, 9, [32]byte{1}))
	l.restart()
	if !marked() {
		t.Error("the restore has left no mark")
	}
}

func TestStandbyOfTheFifthLevelIsGolden(t *testing.T) {
	t.Parallel()
	l := newStandby(t, sourceKey("a", 5, 5))
	l.must(EncodeLevel(feature.Level5), l.replayOf(revisionOf(11, sourceKey("b", 11, 11))))
	var out []byte
	apply := func(step byte, body []byte) {
		cmd := l.stepOf(step, body)
		if _, err := command.Check(cmd); err != nil {
			t.Errorf("%s: %v", command.Describe(cmd), err)
		}
		out = fmt.Appendf(out, "%s\n%q\n", command.Describe(cmd), cmd)
		l.must(cmd)
	}
	stored := func(name string) {
		check.Must(t, l.reading(func(im *mvcc.Image) error {
			value, _, err := im.Reader.Get(mvcc.MetadataKey(name))
			out = fmt.Appendf(out, "stored %s: %q\n", name, value)
			return err
		}))
	}
	r, _, _ := l.Standby()
	r.Members, r.Traits = []string{"http://b:1"}, &role.Traits{Closed: true}
	apply(command.StandbyChange, codec.EncodeJSON(r))
	stored(metaStandby)
	apply(command.StandbyErase, []byte{11})
	stored(metaErased)
	window := kv.ClusterSettings{UndoWindow: time.Hour, UndoWindowBytes: 1 << 20}
	l.must(l.stepOf(command.StandbySettings, codec.EncodeJSON(window)))
	l.must(l.copyOf(20, sourceKey("c", 15, 15))...)
	stored(metaReplaced)
	l.must(l.stepOf(command.StandbyForce, []byte{0}))
	stored(metaStandby)
	checkGolden(t, "standby5.golden", out)

	l.restart()
	if r, _, _ := l.Standby(); len(r.Watches) != 1 || l.LastReplaced() != 11 {
		t.Errorf("after a restart, the kept copy ends at %d, and the record is %+v", l.LastReplaced(), r)
	}
}
