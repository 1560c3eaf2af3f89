package badger_test

import (
	"errors"
	"fmt"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// put stores keys and values, which alternate.
func put(pairs ...string) {
	for i := 0; i < len(pairs); i += 2 {
		_, err := c.Put(ctx, pairs[i], []byte(pairs[i+1]), client.WriteOptions{})
		must(err)
	}
}

func Example_update() {
	put("draft", "hello")
	for done := false; !done; {
		draft, _, err := c.Get(ctx, "draft", kv.ReadOptions{})
		must(err)
		unchanged := kv.Cond{Key: "draft", Target: kv.CondModRevision, Op: kv.CmpEqual, Number: uint64(draft.ModRevision)}
		result, err := c.Txn(ctx, kv.Txn{If: []kv.Cond{unchanged}, Then: []kv.Op{
			{Kind: kv.OpPut, Key: "published", Value: draft.Value},
			{Kind: kv.OpDelete, Key: "draft"},
		}})
		must(err)
		done = result.Succeeded // false is Badger's ErrConflict
	}
	published, _, err := c.Get(ctx, "published", kv.ReadOptions{})
	must(err)
	_, _, err = c.Get(ctx, "draft", kv.ReadOptions{})
	fmt.Println(string(published.Value), errors.Is(err, kv.ErrNotFound))
	// Output: hello true
}

func Example_view() {
	put("width", "3", "height", "4")
	width, revision, err := c.Get(ctx, "width", kv.ReadOptions{})
	must(err)
	height, _, err := c.Get(ctx, "height", kv.ReadOptions{Revision: revision})
	must(err)
	fmt.Println(string(width.Value), string(height.Value))
	// Output: 3 4
}

func Example_iteration() {
	put("user/1", "Ada", "user/2", "Bo", "zone", "eu")
	scan, err := c.Scan(ctx, kv.PrefixRange("user/"), client.ScanOptions{})
	must(err)
	defer scan.Close()
	for scan.Next(ctx) {
		fmt.Println(scan.Item().Key, string(scan.Item().Value))
	}
	must(scan.Err())
	// Output:
	// user/1 Ada
	// user/2 Bo
}

func Example_mergeOperator() {
	put("highest", "b")
	merge := func(a, b []byte) []byte { return []byte(max(string(a), string(b))) }
	operand := []byte("c")
	for {
		old, _, err := c.Get(ctx, "highest", kv.ReadOptions{})
		must(err)
		_, err = c.Put(ctx, "highest", merge(old.Value, operand), client.WriteOptions{IfMatch: old.ModRevision})
		if !errors.Is(err, kv.ErrPreconditionFailed) {
			must(err)
			break
		}
	}
	highest, _, err := c.Get(ctx, "highest", kv.ReadOptions{})
	fmt.Println(string(highest.Value), err)
	// Output: c <nil>
}

func Example_bucketsAndFilters() {
	must(c.Bucket("pages/en").AddValue(ctx, []byte("home"), []byte("Hello"), client.AddOptions{}))
	existed, err := c.Filter("seen").CheckThenAdd(ctx, []byte("home"), client.AddOptions{TTL: time.Hour})
	must(err)
	page, _, err := c.Get(ctx, "bucket/pages%2Fen/home", kv.ReadOptions{})
	must(err)
	_, _, err = c.Get(ctx, "filter/seen/home", kv.ReadOptions{})
	fmt.Println(existed, string(page.Value), err)
	// Output: false Hello <nil>
}
