package fsm

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// TestCheckAcceptsClientCommands checks that another node may send every command that a client can request, and no
// malformed one. A malformed command in the log would stop every node.
func TestCheckAcceptsClientCommands(t *testing.T) {
	t.Parallel()
	tx := goldenTxn()
	txn, err := encodeTxn(tx, 7)
	if err != nil {
		t.Fatal(err)
	}
	limit := uint64(1 << 20)
	for name, cmd := range map[string][]byte{
		"txn": txn, "compact": EncodeCompact(300), "pin": command.EncodePin(300, time.Hour),
		"settings": EncodeSettings(kv.SettingsChange{MaxValueBytes: &limit}),
	} {
		for _, cmd := range [][]byte{cmd, command.EncodeOnce(kv.Idempotency{Key: "k"}, 1<<40, cmd)} {
			got, err := command.Check(cmd)
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if name == "txn" && fmt.Sprint(got) != fmt.Sprint(tx) {
				t.Errorf("%+v, want %+v", got, tx)
			}
			for n := range cmd {
				if _, err := command.Check(cmd[:n]); !errors.Is(err, kv.ErrInvalidArgument) {
					t.Fatalf("%s: the first %d bytes of %d: %v", name, n, len(cmd), err)
				}
			}
			if _, err := command.Check(append(cmd, 0)); !errors.Is(err, kv.ErrInvalidArgument) {
				t.Errorf("%s: a byte too many: %v", name, err)
			}
		}
	}
	if _, err := command.Check(EncodeUnpin("id")); err != nil {
		t.Error(err)
	}
}

// TestCheckRejectsNodeCommands checks that another node cannot send a command that only a leader may propose.
func TestCheckRejectsNodeCommands(t *testing.T) {
	t.Parallel()
	for _, cmd := range [][]byte{
		EncodeExpire(MaxExpire), EncodeLead(time.Now()), EncodeLevel(9), EncodeMember(roster.MemberRecord{}),
		EncodeInit("c", "n", kv.ClusterSettings{}), EncodeRecover("c"),
		command.EncodeOnce(kv.Idempotency{Key: "k"}, 0, EncodeExpire(1)), {0xff}, {},
		command.EncodePermitted(PermitAlways, EncodeCompact(1)),
		command.EncodeOnce(kv.Idempotency{Key: "k"}, 0, EncodeRestoreAbort(1)),
		command.EncodeQuota(kv.DirectoryQuota{Directory: "a"}),
	} {
		if _, err := command.Check(cmd); !errors.Is(err, kv.ErrInvalidArgument) {
			t.Errorf("%x: %v", cmd, err)
		}
	}
}

func TestDescribeCommand(t *testing.T) {
	t.Parallel()
	for want, cmd := range map[string][]byte{
		`txn put "a" "1" delete "b"`: mustTxnCommand(t, put("a", "1"), del("b")),
		"permit(2a) pin 3 1000": command.EncodePermitted(PermitAlways,
			command.EncodePin(3, time.Second)),
		"unpin pin-7-1": EncodeUnpin("pin-7-1"),
		`quota of "a/": 1 keys, 2 bytes`: command.EncodeQuota(kv.DirectoryQuota{Directory: "a/",
			Quota: kv.Quota{Keys: 1, Bytes: 2}}),
		"restore step 4 of 7, 0 bytes": EncodeRestoreAbort(7),
		`access {"drop_token":"t"}`:    EncodeAccess(kv.AccessChange{DropToken: "t"}),
		fmt.Sprintf("once %x compact 5", command.HashOnce("k")): command.EncodeOnce(kv.Idempotency{Key: "k"}, 0,
			EncodeCompact(5)),
	} {
		if got := command.Describe(cmd); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
