package node

import (
	"net/http"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// The data is between two chunks of a command, whose last chunk is only in the log.
func TestReplayCompletesAChunkedCommand(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	n := openAlone(t, cfg)
	sendRequest(t, n, http.MethodPut, "old")
	stopNode(t, n)

	n, err := openSurvivor(t.Context(), cfg.DataDir, nil)
	failOn(t, err)
	cmd, err := command.EncodeTxn(kv.Txn{Then: []kv.Op{{Kind: kv.OpIncr, Key: "count", By: 1}}}, 0, request.Author{})
	failOn(t, err)
	for _, payload := range [][]byte{
		n.fsm.Chunk(1, 0, false, cmd[:2]), n.fsm.Batch([][]byte{cmd}), n.fsm.Chunk(1, 1, true, cmd[2:]),
	} {
		entries, err := n.survivor().Single(payload)
		failOn(t, err)
		failOn(t, n.logs.Logs().StoreLogs(entries))
	}
	applyAllBut := func(r *Replay, entries uint64) {
		for r.Index+entries < r.Last {
			_, err := r.Next()
			failOn(t, err)
		}
	}
	original := &Replay{n: n}
	failOn(t, original.begin())
	applyAllBut(original, 1)
	failOn(t, n.closeSurvivor())

	r, err := OpenReplay(t.Context(), cfg.DataDir, t.TempDir(), nil)
	failOn(t, err)
	defer r.Close()
	applyAllBut(r, 0)
	if it, _, err := r.FSM().Get("count", 0, nil); err != nil || string(it.Value) != "2" {
		t.Errorf("the count is %q, want 2: %v", it.Value, err)
	}
}
