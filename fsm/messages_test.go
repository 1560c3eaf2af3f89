package fsm

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/kv"
)

// The size of stored results decides when writes are rejected, so all versions must store the same text for a rejection.
// Clients get a text without advice for one front end.
func TestStoredMessagesAreGolden(t *testing.T) {
	m := newMachine(t)
	admin := kv.AccessChange{
		Enable: true, SetPolicy: &kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}},
		SetToken: &kv.Token{Name: "admin", Policy: "admin", Hash: kv.HashToken("admin")},
	}
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxValueBytes: 100}), EncodeAccess(admin),
		command.EncodeQuota(kv.DirectoryQuota{Directory: "q/", Quota: kv.Quota{Keys: 1}}))
	m.mustTxn(put("line", "5\n"), put("max", "9223372036854775807"), put("full", strings.Repeat("v", 100)))
	m.apply(EncodeCompact(2))
	gets := make([]kv.Op, 1000)
	for i := range gets {
		gets[i] = kv.Op{Kind: kv.OpGet, Key: "full"}
	}
	empty := beginTxn(&m.state, nil, &kv.Txn{}, &kv.ClusterSettings{})
	results := []Result{{Err: kv.AsError(empty.visit(command.MaxVisitedKeys + 1))}, {Err: kv.AsError(empty.write(command.MaxWrittenBytes + 1))}}
	results = append(results, m.apply(
		mustTxnCommand(t, kv.Op{Kind: kv.OpIncr, Key: "line"}), mustTxnCommand(t, kv.Op{Kind: kv.OpIncr, Key: "max", By: 1}),
		mustTxnCommand(t, kv.Op{Kind: kv.OpTouch, Key: "absent", TTL: time.Hour}), mustTxnCommand(t, kv.Op{Kind: kv.OpAppend, Key: "full", Value: []byte("v")}),
		mustTxnCommand(t, slices.Concat(gets, []kv.Op{del("a")})...), mustTxnCommand(t, put("q/1", ""), put("q/2", "")),
		command.EncodePin(1, time.Hour), EncodeCompact(9), EncodeUnpin("pin"),
		EncodeAccess(kv.AccessChange{Enable: true}), EncodeAccess(kv.AccessChange{DropToken: "admin"}), EncodeAccess(kv.AccessChange{DropPolicy: "admin"}),
		EncodeAccess(kv.AccessChange{SetToken: &kv.Token{Name: "t", Policy: "p"}}), EncodeAccess(kv.AccessChange{SetToken: &kv.Token{Name: "t", Policy: "admin", Hash: admin.SetToken.Hash}}),
	)...)
	var out bytes.Buffer
	for i, r := range results {
		stored := command.EncodeResult(&r)
		back, err := command.DecodeResult(stored)
		if err != nil || r.Err == nil || back.Err.Msg != r.Err.Msg || strings.Contains(r.Err.Msg, "atomic=") {
			t.Fatalf("result %d: %v was decoded as %v: %v", i, r.Err, back.Err, err)
		}
		fmt.Fprintf(&out, "%q\n", stored)
	}
	const path = "testdata/messages.golden"
	if *update {
		if err := os.WriteFile(path, out.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(path); err != nil || !bytes.Equal(out.Bytes(), want) {
		t.Errorf("see storedMessages; the results are\n%s\nand were\n%s\n%v", out.Bytes(), want, err)
	}
}
