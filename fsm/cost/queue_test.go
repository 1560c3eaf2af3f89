package cost_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testfsm"
)

func TestCostBoundsWhatQueuesWrite(t *testing.T) {
	t.Parallel()
	m, queue := testfsm.New(t), strings.Repeat("q", jobkey.MaxQueueBytes)
	id := strings.Repeat("\x00", kv.MaxKeyBytesBound-len(queue+jobkey.Jobs))
	m.Write(kv.Op{
		Kind: kv.OpPut, Key: queue + jobkey.Jobs + id, TTL: time.Hour,
		Value: make([]byte, mvcc.InlineBytes), ContentType: strings.Repeat("t", command.MaxContentTypeBytes),
	})
	take := kv.Op{Kind: kv.OpTake, Key: queue, Value: make([]byte, jobkey.MaxWorkerBytes), TTL: time.Hour}
	for i, op := range []kv.Op{take, {Kind: kv.OpEnqueue, Key: queue, Value: make([]byte, 2*mvcc.PieceBytes)}, take} {
		tx := kv.Txn{Then: []kv.Op{op}, Once: kv.Idempotency{Key: fmt.Sprint(i)}}
		cmd, err := command.EncodeTxn(tx, 0, request.Author{})
		check.Must(t, err)
		estimate := mustCost(t, m, tx, 0).DiskBytes
		_, before := m.Store.Engine().Sizes()
		m.MustApply(0, cmd)
		_, after := m.Store.Engine().Sizes()
		if wrote := int64(after-before) + int64(len(cmd)); after == before || estimate < wrote {
			t.Errorf("%s wrote %d bytes, and its cost is %d", op.Kind, wrote, estimate)
		}
	}
}
