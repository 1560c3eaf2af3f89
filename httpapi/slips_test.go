package httpapi_test

import (
	"errors"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/setup"
)

func clientOfFixture(t *testing.T, f *fixture) *client.Client {
	t.Helper()
	server := httptest.NewServer(f.srv.Handler())
	t.Cleanup(server.Close)
	c, err := client.New(client.Config{Endpoints: []string{server.URL}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestIfMatchGuardsAbsentKey(t *testing.T) {
	t.Parallel()
	c, ctx := clientOfFixture(t, newFixture(t)), t.Context()
	one := []byte("1")
	for key, write := range map[string]func(string, client.WriteOptions) (client.WriteResult, error){
		"put":    func(k string, o client.WriteOptions) (client.WriteResult, error) { return c.Put(ctx, k, one, o) },
		"append": func(k string, o client.WriteOptions) (client.WriteResult, error) { return c.Append(ctx, k, one, o) },
		"incr":   func(k string, o client.WriteOptions) (client.WriteResult, error) { return c.Incr(ctx, k, 1, o) },
	} {
		absent, _, _ := c.Get(ctx, key, kv.ReadOptions{})
		o := client.WriteOptions{IfMatch: absent.ModRevision}
		first, err := write(key, o)
		if _, second := write(key, o); err != nil || !errors.Is(second, kv.ErrPreconditionFailed) {
			t.Errorf("%s: %v, and then %v", key, err, second)
		}
		if _, err := c.Delete(ctx, key, o); !errors.Is(err, kv.ErrPreconditionFailed) {
			t.Errorf("a delete after %s: %v", key, err)
		}
		if _, err := write(key, client.WriteOptions{IfMatch: first.Revision}); err != nil {
			t.Errorf("%s at the key's revision: %v", key, err)
		}
	}
	if res, err := c.Txn(ctx, kv.Txn{If: []kv.Cond{kv.Claim{Key: "free/1"}.Held()}}); err != nil || res.Succeeded {
		t.Errorf("a claim without a fence: %+v, %v", res, err)
	}
}

func TestClientRejectsUnusedFieldsAndEmptyBounds(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	c, ctx := clientOfFixture(t, f), t.Context()
	f.store.write(putOf("a", "1"), putOf("m", "1"), putOf("z", "1"), putOf("\xff\xff", "1"))
	rejected := func(_ any, err error) {
		t.Helper()
		if !errors.Is(err, kv.ErrInvalidArgument) || f.store.Revision() != 2 {
			t.Errorf("at revision %d: %v", f.store.Revision(), err)
		}
	}
	rejected(c.Incr(ctx, "a", 1, client.WriteOptions{TTL: time.Hour}))
	rejected(c.Append(ctx, "a", nil, client.WriteOptions{ContentType: "text/plain"}))
	rejected(c.Touch(ctx, "a", time.Hour, client.WriteOptions{Lease: 1}))
	rejected(c.Delete(ctx, "a", client.WriteOptions{TTL: time.Hour}))
	rejected(c.Txn(ctx, kv.Txn{Then: []kv.Op{putOf("a", "2")}, Patient: true}))
	rejected(c.LoadChanges(ctx, func(yield func(client.Change, error) bool) {
		yield(client.Change{Item: kv.Item{Key: "a", Lease: 1}}, nil)
	}))
	ops := []kv.Op{
		{Kind: kv.OpDeleteRange, Key: "a", Range: kv.PrefixRange("m")},
		{Kind: kv.OpDelete, Key: "a", Range: kv.PrefixRange("m")}, {Kind: kv.OpPut, Key: "a", Delay: time.Hour},
		{Kind: kv.OpIncr, Key: "a", TTL: time.Hour}, {Kind: kv.OpAppend, Key: "a", Lease: 1},
		{Kind: kv.OpRange, Key: "a"}, {Kind: kv.OpGet, Key: "a", Query: &kv.Query{Revision: 1}},
		{Kind: kv.OpEnqueue, Key: "q", MaxAttempts: 1}, {Kind: kv.OpTxn, Txn: &kv.Txn{Once: kv.Idempotency{Key: "k"}}},
	}
	for _, r := range []kv.Range{kv.PrefixRange(""), {Start: "m"}, {End: "m"}} {
		rejected(c.DeleteRange(ctx, r, client.DeleteRangeOptions{}))
		ops = append(ops, kv.Op{Kind: kv.OpDeleteRange, Range: r})
	}
	for _, op := range ops {
		rejected(c.Txn(ctx, kv.Txn{Then: []kv.Op{{Kind: kv.OpTxn, Txn: &kv.Txn{Then: []kv.Op{op}}}}}))
		rejected(nil, c.Update(ctx, func(tx *client.Tx) error { return tx.Also(op) }))
	}
	for _, cond := range []kv.Cond{
		{Key: "a", Range: &kv.Range{}, Target: kv.CondVersion, Op: kv.CmpEqual},
		{Key: "a", Target: kv.CondValue, Op: kv.CmpEqual, Number: 1},
		{Key: "a", Target: kv.CondInteger, Op: kv.CmpEqual, Value: []byte("1")},
	} {
		rejected(c.Txn(ctx, kv.Txn{If: []kv.Cond{cond}}))
	}
}

func TestWordsForAllKeysAndNoBound(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	c := clientOfFixture(t, f)
	for want, r := range map[uint64]kv.Range{
		1: kv.PrefixRange("\xff"), 2: {Start: kv.FirstKey, End: "m"}, 3: {Start: "m", End: kv.NoEnd}, 5: kv.AllKeys,
	} {
		keys := []kv.Op{putOf("\x00", ""), putOf("a", ""), putOf("m", ""), putOf("z", ""), putOf("\xff\xff", "")}
		f.store.write(keys...)
		if res, err := c.DeleteRange(t.Context(), r, client.DeleteRangeOptions{}); err != nil || res.Deleted != want {
			t.Errorf("%+v, want %d keys: %v", res, want, err)
		}
		f.store.write(keys...)
		res, err := c.Txn(t.Context(), kv.Txn{Then: []kv.Op{{Kind: kv.OpDeleteRange, Range: r}}})
		if err != nil || res.Ops[0].Deleted != want {
			t.Errorf("%+v, want %d keys: %v", res, want, err)
		}
	}
}

func TestEmptyTextWidensNoDelete(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.store.write(putOf("a", "1"), putOf("m", "1"))
	txn := func(fields string, status int) step {
		return step{req: "POST /v1/txn", body: `{"then":[{"delete":{` + fields + `}}]}`, status: status}
	}
	runSteps(t, f, []step{
		txn(`"prefix":""`, 400), txn(`"prefix_base64":""`, 400), txn(`"start":"","end":"z"`, 400),
		txn(`"start":"a","end_base64":""`, 400), txn(`"all":true,"prefix":"a"`, 400), txn(`"all":false`, 400),
		{req: "DELETE /v1/kv?start=a&end=", status: 400}, {req: "DELETE /v1/kv?start=&end=z", status: 400},
		{req: "DELETE /v1/kv?prefix=&match=a*", status: 400}, {req: "GET /v1/kv?count_only=1&limit=1", status: 400},
		{req: "DELETE /v1/kv?all=", status: 400}, {req: "POST /v1/undo?revision=2&overwrite=", status: 400},
		{req: "DELETE /v1/kv?start=m", status: 200}, {req: "GET /v1/kv/m", status: 404}, {req: "GET /v1/kv/a", status: 200},
		txn(`"all":true`, 200), {req: "GET /v1/kv/a", status: 404}, {req: "DELETE /v1/kv?all", status: 200},
	})
}

func TestEmptyTextWidensNoPolicy(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	put := func(list, fields string, status int) step {
		policy := `{"` + list + `":[{` + fields + `,"rights":["read"]}]}`
		return step{req: "PUT /v1/auth/policies/p", body: policy, status: status}
	}
	runSteps(t, f, []step{
		put("prefixes", `"prefix":""`, 400), put("prefixes", `"prefix":"a","all":true`, 400),
		put("ranges", `"start":"a","end":""`, 400), put("ranges", `"start":"","end":"a"`, 400),
		put("ranges", `"start":"a","unbounded":true`, 204), put("prefixes", `"all":true`, 204),
		{req: "PUT /v1/auth/policies/p", body: `{"name":"other"}`, status: 400},
	})
	c, read := clientOfFixture(t, f), []kv.Permission{kv.PermissionRead}
	stored := kv.Policy{Name: "q", Rules: []kv.Rule{{Rights: read}}, Ranges: []kv.RangeRule{{Rights: read}}}
	if err := c.PutPolicy(t.Context(), stored); !errors.Is(err, kv.ErrInvalidArgument) {
		t.Errorf("a new policy with an empty prefix: %v", err)
	}
	copied := setup.Plan{Changes: []kv.AccessChange{{SetPolicy: &stored}}}
	if err := copied.Apply(t.Context(), c); err != nil {
		t.Fatalf("the copy of a stored policy: %v", err)
	}
	p, err := c.Policy(t.Context(), "q")
	if err := errors.Join(err, c.PutPolicy(t.Context(), p)); err != nil || !p.Allows("any", kv.PermissionRead) {
		t.Errorf("%+v is read and put again: %v", p, err)
	}
}

func TestRemovalOfUnknownNameIsNotFound(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	runSteps(t, f, []step{
		{req: "PUT /v1/auth/policies/p", body: `{}`, status: 204},
		{req: "PUT /v1/auth/tokens/t", body: `{"policy":"p","user":true}`, status: 204},
		{req: "PUT /v1/quotas", body: `{"prefix":"q/","keys":1}`, status: 204},
		{req: "DELETE /v1/auth/policies/p", status: 409}, {req: "POST /v1/queues/typo/retry?all=true", status: 404},
	})
	for _, r := range [][3]string{
		{"DELETE", "/v1/auth/tokens/t"}, {"DELETE", "/v1/auth/policies/p"}, {"PUT", "/v1/quotas", `{"prefix":"q/"}`},
	} {
		for _, attempt := range []struct {
			key    string
			status int
		}{{"first", 204}, {"first", 204}, {"second", 404}, {"second", 404}} {
			if w := f.do(t, r[0], r[1], r[2], "Idempotency-Key: "+attempt.key+r[1]); w.Code != attempt.status {
				t.Errorf("%s with the %s key: %d %s", r[1], attempt.key, w.Code, w.Body)
			}
		}
		if w := f.do(t, r[0], r[1], r[2]); w.Code != 404 {
			t.Errorf("%s without a key: %d %s", r[1], w.Code, w.Body)
		}
	}
}
