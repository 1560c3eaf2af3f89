package queues_test

import (
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testnode"
)

func TestRemovalInPartsFreesNoDelayedJob(t *testing.T) {
	long.Test(t)
	t.Parallel()
	url := "http://" + testnode.Start(t).HTTPAddr()
	c, err := client.New(client.Config{Endpoints: []string{url}, Timeout: time.Minute})
	check.Must(t, err)
	t.Cleanup(c.Close)
	ctx := t.Context()
	remove := func(queue string, match *kv.Patterns) func(_, _ kv.Revision) error {
		return func(_, _ kv.Revision) error {
			_, err := c.DeleteRange(ctx, kv.PrefixRange(queue+"/"), client.DeleteRangeOptions{Paged: true, Match: match})
			return err
		}
	}
	for queue, do := range map[string]func(from, to kv.Revision) error{
		"paged": remove("paged", nil), "matched": remove("matched", kv.Match("matched/*")),
		"undone": func(from, to kv.Revision) error {
			_, err := c.Undo(ctx, kv.Undo{Selection: kv.Selection{From: from, To: to}}, func(kv.UndoKey) {})
			return err
		},
	} {
		const adds, each = 7, 2500 // more than half of kv.MaxUndoKeys
		add := kv.Txn{Then: slices.Repeat([]kv.Op{{Kind: kv.OpEnqueue, Key: queue, Delay: time.Hour}}, each)}
		var last kv.Revision
		for range adds {
			res, err := c.Txn(ctx, add)
			check.Must(t, err)
			last = res.Revision
		}
		w, err := c.Watch(ctx, kv.PrefixRange(queue+"/"), client.WatchOptions{From: last + 1})
		check.Must(t, err)
		check.Must(t, do(last-adds+1, last))
		deleted := map[string]kv.Revision{}
		for len(deleted) < 2*adds*each {
			batch, err := w.Next(ctx)
			check.Must(t, err)
			for _, e := range batch.Events {
				deleted[e.Item.Key] = e.Revision
			}
		}
		w.Close()
		for key, rev := range deleted {
			if job := jobkey.Delayed(key); job != "" && deleted[job] > rev {
				t.Fatalf("%s was free from revision %d to %d", job, rev, deleted[job])
			}
		}
	}
}
