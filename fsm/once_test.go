package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/results"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// A retry that arrives while the stored result is promised may reach the log much later.
func TestDelayedRetryIsNotApplied(t *testing.T) {
	t.Parallel()
	const decided = 1_000_000
	for _, after := range []uint64{0, 11_000, results.Window / 2, results.Window} {
		for _, delay := range []uint64{0, results.Window - 1000, results.Window, results.Window + 1, 2 * results.Window} {
			m := newMachine(t)
			at := func(receivedAt, clock uint64) Result {
				incr := kv.Txn{Then: []kv.Op{{Kind: kv.OpIncr, Key: "n", By: 1}}, Once: kv.Idempotency{Key: "k"}}
				cmd, err := encodeTxn(incr, receivedAt)
				if err != nil {
					t.Fatal(err)
				}
				return m.ApplyBatch([]Log{m.entry(clock, cmd)})[0][0]
			}
			at(decided, decided)
			receivedAt := decided + after
			if r := at(receivedAt, receivedAt+delay); m.state.Rev != 2 || delay <= results.Window && !r.Txn.Replayed {
				t.Errorf("a retry received %d ms after the first was decided and %d ms on its way: %+v", after, delay, r)
			}
		}
	}
}

// A few big results can't fill the table of stored results, so that nobody else could write.
func TestBigResultsLeaveSpaceForSmallOnes(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.results.Limits.Bytes = 1 << 20
	n := 0
	once := func(ops ...kv.Op) *kv.Error {
		n++
		cmd, err := encodeTxn(kv.Txn{Then: ops, Once: kv.Idempotency{Key: fmt.Sprint(n)}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		return m.ApplyBatch([]Log{m.entry(1_000_000, cmd)})[0][0].Err
	}
	if err := once(put("big", strings.Repeat("v", 100_000))); err != nil {
		t.Fatal(err)
	}
	again := put("big", strings.Repeat("v", 100_000))
	again.Previous = true
	many := slices.Repeat([]kv.Op{del("absent")}, 10_000)
	for i := range 40 {
		before := m.Info().Revision
		if err := once([][]kv.Op{{again}, many}[i%2]...); err != nil {
			if err.Code != kv.CodeOverloaded || m.Info().Revision != before {
				t.Fatalf("rejected at revision %d, before %d: %v", m.Info().Revision, before, err)
			}
		}
	}
	if err := once(put("k", "v")); err != nil {
		t.Errorf("after big results: %v", err)
	}
	if once(append(slices.Repeat([]kv.Op{{Kind: kv.OpGet, Key: "k"}}, 20), del("absent"))...) == nil {
		t.Error("twenty items count as a small result")
	}
}

// Many small stored results reject no big results: a bulk load works beside a busy client.
func TestSmallResultsLeaveSpaceForBigOnes(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.results.Limits.Bytes = 8 << 10
	for i := range 101 {
		ops := []kv.Op{put("k", "v")}
		if i == 100 {
			ops = slices.Repeat(ops, 100)
		}
		cmd, err := encodeTxn(kv.Txn{Then: ops, Once: kv.Idempotency{Key: fmt.Sprint(i)}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if r := m.apply(cmd)[0]; r.Err != nil {
			t.Fatalf("write %d, of %d operations: %v", i, len(ops), r.Err)
		}
	}
}

// A full table of stored results rejects new commands and removes none early. Expired results free space.
func TestOnceIsBounded(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.results.Limits = results.Usage{Records: 3, Bytes: 1 << 20}
	clock := uint64(1_000_000)
	once := func(key string, op kv.Op) Result {
		cmd, err := encodeTxn(kv.Txn{Then: []kv.Op{op}, Once: kv.Idempotency{Key: key}}, clock)
		if err != nil {
			t.Fatal(err)
		}
		return m.ApplyBatch([]Log{m.entry(clock, cmd)})[0][0]
	}
	for i := range 3 {
		if r := once(fmt.Sprint(i), put("k", "v")); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	for _, op := range []kv.Op{put("k", "v"), del("absent")} {
		if r := once("4", op); r.Err == nil || r.Err.Code != kv.CodeOverloaded || r.Err.RetryAfter == 0 || m.Info().Revision != 4 {
			t.Fatalf("a full table: %+v", r)
		}
	}
	for i := range 3 {
		if r := once(fmt.Sprint(i), put("k", "v")); r.Err != nil || !r.Txn.Replayed || r.Txn.Revision != kv.Revision(i+2) {
			t.Fatalf("forgotten early: %+v", r)
		}
	}
	clock += results.Keep
	if r := once("0", put("k", "v")); r.Err != nil || r.Txn.Replayed || r.Txn.Revision != 5 {
		t.Fatalf("past its time: %+v", r)
	}
	if m.state.Results > 2 {
		t.Errorf("%d stored results are kept", m.state.Results)
	}
	// The result of a command that changes nothing is stored too.
	if r := once("none", del("absent")); r.Err != nil || r.Txn.Replayed {
		t.Fatalf("%+v", r)
	}
	m.restart()
	if r := once("none", del("absent")); r.Err != nil || !r.Txn.Replayed {
		t.Fatalf("%+v", r)
	}
	// Without new stored results, the expiry command removes the expired ones.
	next, ok, err := m.NextExpiry()
	if err != nil || !ok || next <= clock {
		t.Fatalf("%d at %d, %v: %v", next, clock, ok, err)
	}
	m.ApplyBatch([]Log{m.entry(next+1, EncodeExpire(10))})
	if _, ok, err := m.NextExpiry(); ok || err != nil || m.state.Results != 0 || m.state.ResultBytes != 0 {
		t.Fatalf("%d stored results of %d bytes are left: %v", m.state.Results, m.state.ResultBytes, err)
	}
	clock = next + 1
	// A command that took too long to reach the log is rejected.
	cmd, err := encodeTxn(kv.Txn{Then: []kv.Op{put("k", "v")}, Once: kv.Idempotency{Key: "late"}}, clock-results.Window-1)
	if err != nil {
		t.Fatal(err)
	}
	if r := m.ApplyBatch([]Log{m.entry(clock, cmd)})[0][0]; r.Err == nil || r.Err.Code != kv.CodeTimeout || r.Err.Outcome != kv.OutcomeNotApplied {
		t.Fatalf("a late one: %+v", r)
	}
}

// sequenceKey returns a numbered idempotency key. name is one byte.
func sequenceKey(name string, number, floor uint32) string {
	return request.NumberedKey{Sequence: strings.Repeat(name, 26), Number: number, Floor: floor}.String()
}

func numberedIncr(name string, number, floor uint32) kv.Txn {
	return kv.Txn{Then: []kv.Op{{Kind: kv.OpIncr, Key: "n", By: 1}}, Once: kv.Idempotency{Key: sequenceKey(name, number, floor)}}
}

// machineWithTokens returns a machine of the newest feature level that needs tokens, and their permits.
func machineWithTokens(t *testing.T, names ...string) (*machine, map[string]Permit) {
	t.Helper()
	m, permits := newMachine(t), map[string]Permit{}
	m.apply(EncodeLevel(Level), EncodeAccess(kv.AccessChange{SetPolicy: &kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}}}))
	for i, name := range names {
		token := kv.Token{Name: name, Policy: "admin", Hash: kv.HashToken(name)}
		if r := m.apply(EncodeAccess(kv.AccessChange{SetToken: &token, Enable: i == 0}))[0]; r.Err != nil {
			t.Fatal(r.Err)
		}
		permits[name] = m.Access().Permit(token)
	}
	return m, permits
}

func TestNumberedWriteIsAppliedOnce(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	for i, step := range []struct {
		number, floor uint32
		request       byte
		want          string
	}{
		{1, 0, 0, "1"}, {0, 0, 0, "2"}, {1, 0, 0, "1 again"}, {1, 0, 1, "conflict not-applied"}, {3, 1, 0, "3"},
		{0, 0, 0, "outcome-unknown unknown"}, {1, 0, 0, "1 again"},
		{2, 0, 0, "4"}, {0, 0, 0, "outcome-unknown unknown"}, // a late command does not lower the floor
	} {
		tx := numberedIncr("a", step.number, step.floor)
		tx.Once.Request[0] = step.request
		var got string
		switch r := m.apply(mustEncode(t, tx))[0]; {
		case r.Err != nil:
			got = fmt.Sprint(r.Err.Code, " ", r.Err.Outcome)
		case r.Txn.Replayed:
			got = fmt.Sprint(r.Txn.Ops[0].Number, " again")
		default:
			got = fmt.Sprint(r.Txn.Ops[0].Number)
		}
		if got != step.want {
			t.Errorf("step %d: %s, want %s", i, got, step.want)
		}
		m.restart()
	}
}

// A sequence keeps all open results, also beyond the size of a piece and its own limit. It shrinks when the floor rises, and expires.
func TestSequenceIsBounded(t *testing.T) {
	long.Test(t)
	t.Parallel()
	m := newMachine(t)
	const clock = 1_000_000
	var cmds [][]byte
	for n := range uint32(request.MaxOpenKeys) {
		tx := numberedIncr("a", n, 0)
		tx.Then = slices.Repeat(tx.Then, 4)
		cmds = append(cmds, mustEncode(t, tx))
	}
	for _, replayed := range []bool{false, true} {
		for n, r := range m.ApplyBatch([]Log{m.entry(clock, cmds...)})[0] {
			if r.Err != nil || r.Txn.Replayed != replayed || r.Txn.Ops[3].Number != 4*int64(n+1) {
				t.Fatalf("number %d: %+v", n, r)
			}
		}
		m.restart()
	}
	if n := m.state.Results; n == 1 || n > request.MaxOpenKeys/2 {
		t.Errorf("%d records", n)
	}
	for n := range uint32(3) {
		m.ApplyBatch([]Log{m.entry(clock+uint64(n)*results.Window*3/2, mustEncode(t, numberedIncr("a", request.MaxOpenKeys+n, request.MaxOpenKeys+n)))})
	}
	m.ApplyBatch([]Log{m.entry(clock+3*results.Window, EncodeExpire(MaxExpire), EncodeExpire(MaxExpire))})
	if m.state.Results != 1 || m.state.ResultBytes > 200 {
		t.Errorf("%d records of %d bytes for one open number", m.state.Results, m.state.ResultBytes)
	}
	m.ApplyBatch([]Log{m.entry(clock+6*results.Window, EncodeExpire(1))})
	if left := m.dump(); m.state.ResultBytes != 0 || strings.Contains(left, "\n\"o") || strings.Contains(left, "\n\"t") {
		t.Errorf("%d bytes are left", m.state.ResultBytes)
	}
}

func TestSequenceBelongsToItsToken(t *testing.T) {
	t.Parallel()
	m, permits := machineWithTokens(t, "a", "b")
	as := func(name string, number uint32) Result {
		return m.apply(command.EncodePermitted(permits[name], mustEncode(t, numberedIncr("s", number, number))))[0]
	}
	as("a", 0)
	for number := range uint32(2) {
		if r := as("b", number); r.Err == nil || r.Err.Code != kv.CodeForbidden {
			t.Errorf("another token with number %d: %+v", number, r)
		}
	}
	if r := as("a", 0); !r.Txn.Replayed {
		t.Errorf("the owner's retry: %+v", r)
	}
}

func TestNoTokenFillsTheTable(t *testing.T) {
	t.Parallel()
	for name, limits := range map[string]results.Usage{"records": {Records: 64, Bytes: 1 << 20}, "bytes": {Records: 1 << 20, Bytes: 8 << 10}} {
		for _, key := range []func(int) string{strconv.Itoa, func(n int) string { return fmt.Sprintf("sett-seq:%026d:0:0", n) }} {
			m, permits := machineWithTokens(t, "greedy", "other")
			n := 0
			write := func(token string, ops int) *kv.Error {
				n++
				m.results.Limits = limits
				tx := kv.Txn{Then: slices.Repeat([]kv.Op{put("k", "v")}, ops), Once: kv.Idempotency{Key: key(n)}}
				return m.apply(command.EncodePermitted(permits[token], mustEncode(t, tx)))[0].Err
			}
			for _, ops := range []int{50, 10} {
				for write("greedy", ops) == nil {
				}
			}
			m.restart()
			if err := write("greedy", 1); err == nil || err.Code != kv.CodeOverloaded {
				t.Errorf("%s: the greedy token after a restart: %v", name, err)
			}
			if err := cmp.Or(write("other", 1), write("other", 50)); err != nil {
				t.Errorf("%s: another token: %v", name, err)
			}
			m.ApplyBatch([]Log{m.entry(m.state.Clock+2*results.Keep, EncodeExpire(MaxExpire))})
			if strings.Contains(m.dump(), `"ugreedy"`) || write("greedy", 50) != nil {
				t.Errorf("%s: expired results still count", name)
			}
		}
	}
}
