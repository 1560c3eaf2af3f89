package settsource_test

import (
	"errors"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

func TestSwitchKeepsAttemptsAndDelays(t *testing.T) {
	a, b := startTwo(t)
	ctx := t.Context()
	fill := func(queue string) {
		for range 6 {
			a.put(queue+"/_jobs/0", "v")
		}
		q := a.Queue(queue)
		check.Must(t, q.Release(ctx, must(q.Take(ctx, client.TakeOptions{}))(t)))
		must(q.AddJob(ctx, nil, client.JobOptions{Delay: time.Hour}))(t)
	}
	fill("copied")
	b.follow(a, a.url)
	fill("replayed")
	b.awaitEqual(a)
	b.steps(kv.SwitchCheck, kv.SwitchDrain, kv.SwitchPromote)
	for _, queue := range []string{"copied", "replayed"} {
		q, o := b.Queue(queue), client.TakeOptions{Attempts: 2, TTL: time.Hour}
		job := must(q.Take(ctx, o))(t)
		if _, err := q.Take(ctx, o); job.ID != "0" || job.Attempt != 2 || !errors.Is(err, client.ErrNoJob) {
			t.Errorf("%s: took %+v, and then: %v", queue, job, err)
		}
	}
}
