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
	err := c.Update(ctx, func(tx *client.Tx) error {
		draft, err := tx.Get("draft")
		if err != nil {
			return err
		}
		if err := tx.Set("published", draft.Value); err != nil {
			return err
		}
		return tx.Delete("draft")
	})
	must(err)
	published, _, err := c.Get(ctx, "published", kv.ReadOptions{})
	must(err)
	_, _, err = c.Get(ctx, "draft", kv.ReadOptions{})
	fmt.Println(string(published.Value), errors.Is(err, kv.ErrNotFound))
	// Output: hello true
}

func Example_view() {
	put("width", "3", "height", "4")
	err := c.ViewFunc(ctx, func(tx *client.Tx) error {
		width, err := tx.Get("width")
		if err != nil {
			return err
		}
		height, err := tx.Get("height")
		if err != nil {
			return err
		}
		fmt.Println(string(width.Value), string(height.Value))
		return nil
	})
	must(err)
	// Output: 3 4
}

func Example_iteration() {
	put("user/1", "Ada", "user/2", "Bo", "zone", "eu")
	err := c.ViewFunc(ctx, func(tx *client.Tx) error {
		for item, err := range tx.Scan(kv.PrefixRange("user/"), client.TxScanOptions{}) {
			if err != nil {
				return err
			}
			fmt.Println(item.Key, string(item.Value))
		}
		return nil
	})
	must(err)
	// Output:
	// user/1 Ada
	// user/2 Bo
}

func Example_mergeOperator() {
	merge := func(a, b []byte) []byte { return []byte(max(string(a), string(b))) }
	operand := []byte("c")
	err := c.Update(ctx, func(tx *client.Tx) error {
		old, err := tx.Get("highest")
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		return tx.Set("highest", merge(old.Value, operand))
	})
	must(err)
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
